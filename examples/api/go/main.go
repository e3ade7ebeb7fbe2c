// Lists networks, connects a new sandbox to a new network, prints its address, and removes both.
//
// In this folder, with $(go env GOPATH)/bin in PATH:
//
//	apt-get install protobuf-compiler
//	go install tool
//	go generate && go build
//	./weft-client [SOCKET]
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	weftv1 "example.com/weft-client/weft/v1"
)

//go:generate sh -c "protoc -I ../../../proto --go_out=. --go-grpc_out=. ../../../proto/weft/v1/*.proto"

func run(ctx context.Context, connection *grpc.ClientConn) (err error) {
	networks := weftv1.NewNetworkServiceClient(connection)
	sandboxes := weftv1.NewSandboxServiceClient(connection)

	list, err := networks.List(ctx, &weftv1.ListNetworksRequest{})
	if err != nil {
		return fmt.Errorf("list networks: %w", err)
	}
	for _, network := range list.Networks {
		fmt.Println("network:", network.Name)
	}

	var trailer metadata.MD
	created, err := networks.Create(ctx, &weftv1.CreateNetworkRequest{Name: "example"}, grpc.Trailer(&trailer))
	if err != nil {
		return fmt.Errorf("create network: %w %v", err, trailer.Get("weft-error-code"))
	}
	network := created.Network.Id
	defer func() {
		// The network goes even if the time is up.
		_, failure := networks.Remove(context.WithoutCancel(ctx), &weftv1.RemoveNetworkRequest{Network: network})
		err = errors.Join(err, failure)
	}()

	// Every daemon connects virtual machines. Without Machine, a Linux daemon creates a network namespace for programs.
	joined, err := sandboxes.Create(ctx, &weftv1.CreateSandboxRequest{
		Name:        "example",
		Machine:     &weftv1.VirtualMachine{},
		Attachments: []*weftv1.Attachment{{Network: network}},
	})
	if err != nil {
		return fmt.Errorf("create sandbox: %w", err)
	}
	fmt.Println("address:", joined.Sandbox.Endpoints[0].Endpoint.Ipv4)
	_, err = sandboxes.Remove(ctx, &weftv1.RemoveSandboxRequest{Sandbox: joined.Sandbox.Id})
	return err
}

func main() {
	socket := "/run/weft/weft.sock"
	if len(os.Args) > 1 {
		socket = os.Args[1]
	}
	connection, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		err = errors.Join(run(ctx, connection), connection.Close())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}
