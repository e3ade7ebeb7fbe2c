# A job's own `container` isn't used, because the kernel's modules and limits must be set from outside of it.
name: in Debian
description: Runs a command in the checkout, as root in a privileged container of .ci/Dockerfile.

inputs:
  run:
    description: The command.
    required: true

runs:
  using: composite
  steps:
    - shell: bash
      env:
        COMMAND: ${{ inputs.run }}
      run: |
        sudo modprobe --all tun veth bridge vxlan macvlan nf_tables sch_ingress cls_bpf overlay
        # All network namespaces share these limits, and the largest test has 50 hosts.
        sudo sysctl --quiet net.ipv{4,6}.neigh.default.gc_thresh{2,3}=65536 net.core.netdev_max_backlog=65536 \
          fs.inotify.max_user_instances=4096
        # New namespaces get the kernel's defaults, instead of the forwarding and rp_filter of this machine, which runs Docker.
        sudo sysctl --quiet net.core.devconf_inherit_init_net=2
        # Some tests are an ordinary user in a user namespace. Ubuntu restricts that, even in a privileged container.
        sudo sysctl --quiet --ignore kernel.apparmor_restrict_unprivileged_userns=0
        docker image inspect weft-ci >/dev/null 2>&1 || docker build --quiet --tag weft-ci .ci
        # The caches are outside of Docker's volume, so that a workflow can keep them.
        mkdir -p "$RUNNER_TEMP/cache"
        docker run --rm --init --privileged --cgroupns host --env CI=true --volume "$PWD:/weft" --workdir /weft \
          --volume weft-home:/root --volume "$RUNNER_TEMP/cache:/root/.cache" weft-ci bash -ec "$COMMAND"
