module github.com/DefinedNet/dnsconfig

go 1.27.0
