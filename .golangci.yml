# golangci-lint 2. depguard has the import rules between the packages.
version: "2"

run:
  build-tags: [kernels, machines, manual]

linters:
  default: standard # errcheck govet ineffassign staticcheck unused
  enable:
    - depguard
    - errorlint
    - forbidigo
    - gochecknoinits
    - misspell
    - modernize
    - nolintlint
    - unconvert
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - os.Remove
        - crypto/rand.Read
    staticcheck:
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    forbidigo:
      forbid:
        - pattern: ^os\.Exit$
          msg: only cmd ends the process
        - pattern: ^time\.Sleep$
          msg: wait for what happens, with a context
    depguard:
      rules:
        hashmode:
          files: ["**/hashmode/**", "!$test"]
          list-mode: strict
          allow: [$gostd]
        nft:
          files: ["**/nft/**", "!$test"]
          deny:
            - {pkg: earshot/cmd, desc: "nft knows hashmode alone"}
            - {pkg: earshot/coordinator, desc: "nft knows hashmode alone"}
            - {pkg: earshot/raftstore, desc: "nft knows hashmode alone"}
            - {pkg: github.com/hashicorp, desc: "raftstore alone has Raft"}
            - {pkg: github.com/spf13, desc: "cmd alone reads flags and files"}
        raftstore:
          files: ["**/raftstore/**", "!$test"]
          deny:
            - {pkg: earshot/cmd, desc: "raftstore knows hashmode alone"}
            - {pkg: earshot/coordinator, desc: "raftstore knows hashmode alone"}
            - {pkg: earshot/nft, desc: "raftstore knows hashmode alone"}
            - {pkg: github.com/google/nftables, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/vishvananda, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/mdlayher, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/spf13, desc: "cmd alone reads flags and files"}
        coordinator:
          files: ["**/coordinator/**", "!$test"]
          deny:
            - {pkg: earshot/cmd, desc: "cmd joins the parts"}
            - {pkg: github.com/hashicorp, desc: "raftstore alone has Raft"}
            - {pkg: github.com/google/nftables, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/vishvananda, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/mdlayher, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/spf13, desc: "cmd alone reads flags and files"}
            - {pkg: go.etcd.io/bbolt, desc: "raftstore alone has the database"}
            - {pkg: earshot/e2e, desc: "the product does not know its tests"}
        protocol:
          files: ["**/coordinator/leader/**", "**/coordinator/lease/**", "**/coordinator/protocol/**", "!$test"]
          list-mode: lax
          allow: [earshot/coordinator/leader, earshot/coordinator/lease, earshot/coordinator/protocol, earshot/coordinator/status/metrics, earshot/coordinator/status/warning]
          deny:
            - {pkg: earshot/coordinator, desc: "leases and maps depend on no part that detects, writes rules or reports"}
        internal:
          files: ["${config-path}/internal/**", "!**/devtools/**", "!$test"]
          list-mode: lax
          allow: [earshot/internal]
          deny:
            - {pkg: earshot/, desc: "these packages know no cluster"}
        health:
          files: ["**/coordinator/readiness/health/**", "!$test"]
          list-mode: lax
          allow: [earshot/internal/subprocess, earshot/internal/container, earshot/internal/text, earshot/internal/sandbox, earshot/internal/sockets, earshot/internal/supervisor]
          deny:
            - {pkg: earshot/, desc: "health checks know no cluster"}
        cmd:
          files: ["**/cmd/earshot/**", "!$test"]
          deny:
            - {pkg: earshot/e2e, desc: "the product does not know its tests"}
            - {pkg: github.com/hashicorp, desc: "raftstore alone has Raft"}
            - {pkg: go.etcd.io/bbolt, desc: "raftstore alone has the database"}
            - {pkg: github.com/google/nftables, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/vishvananda, desc: "nft alone talks to the kernel"}
            - {pkg: github.com/mdlayher, desc: "nft alone talks to the kernel"}
  exclusions:
    rules:
      - path: ^(cmd|e2e|internal/devtools)/
        text: only cmd ends the process
      # TestMain ends the process; inside testing/synctest, sleeping takes no time.
      - path: _test\.go$
        linters: [forbidigo]
      # What is closed after reading, or while giving up, has nothing to tell.
      - linters: [errcheck]
        text: Error return value of `\S*Close` is not checked

formatters:
  enable: [gofmt]
