// Stand-ins for the images of a registry, which stock machines can't reach. Each is Debian's busybox with a web server that answers "hello"
// on the port of the real image.

/** The port of each image. */
const IMAGES: Readonly<Record<string, number>> = {
  adminer: 8080,
  busybox: 80,
  "gitea/gitea": 3000,
  "my-api": 8080,
  nginx: 80,
  postgres: 5432,
  "postgres:17": 5432,
  redis: 6379,
  wiki: 3000,
};

const FILES = `set -e
folder=$(mktemp -d)
cd "$folder"
mkdir bin etc tmp www
chmod 755 .
dpkg-deb --fsys-tarfile /var/cache/apt/archives/busybox-static_*.deb | tar -xO ./usr/bin/busybox > bin/busybox
chmod +x bin/busybox
for name in $(bin/busybox --list | grep -vx busybox); do ln -s busybox "bin/$name"; done
echo hello > www/index.html
printf "#!/bin/sh\\nwget -qO /dev/null 127.0.0.1:5432" > bin/pg_isready; chmod +x bin/pg_isready
# After SIGTERM, it stops listening and finishes its open requests, as real servers do. httpd has a process for each.
cat > bin/serve <<'END'
#!/bin/sh
trap 'kill $!; for turn in $(seq 160); do pidof httpd >/dev/null || break; sleep 0.05; done; exit 0' TERM
httpd -f -h /www -p $1 &
wait
END
chmod +x bin/serve`;

/** Returns a script for root that gives the engine all images. */
export function importImages(engine: "docker" | "podman"): string {
  const imports = Object.entries(IMAGES).map(
    ([name, port]) =>
      `tar -c . | ${engine} import -c 'EXPOSE ${port}' -c 'CMD ["/bin/serve", "${port}"]' - docker.io/${name.includes("/") ? "" : "library/"}${name}`,
  );
  return [FILES, ...imports, 'rm -r "$folder"'].join("\n");
}
