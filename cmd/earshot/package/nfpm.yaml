# The deb and the rpm. The script `build` runs nfpm in a directory that has the files named here.
name: earshot
arch: ${NFPM_ARCH}
version: ${NFPM_VERSION}
version_schema: none
section: net
priority: optional
maintainer: ${MAINTAINER}
license: Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND MIT AND MPL-2.0
description: |-
  active-active virtual IP without a load balancer
  Several machines share one IP address, and exactly one of them serves each
  client. When a node fails, the others take over its clients within a second.
umask: 0o022
contents:
  - {src: root/usr/, dst: /usr} # with a final slash, nfpm would drop the directories
  - {type: dir, dst: /usr/share/doc/earshot, packager: rpm}

  - {src: _earshot, dst: /usr/share/zsh/vendor-completions/_earshot, packager: deb}
  - {src: copyright, dst: /usr/share/doc/earshot/copyright, packager: deb}
  - {src: changelog.gz, dst: /usr/share/doc/earshot/changelog.gz, packager: deb}
  - {src: package/lintian-overrides, dst: /usr/share/lintian/overrides/earshot, packager: deb, file_info: {mode: 0o644}}

  - {src: _earshot, dst: /usr/share/zsh/site-functions/_earshot, packager: rpm}
  - {type: dir, dst: /usr/share/licenses/earshot, packager: rpm}
  - {type: license, src: licences, dst: /usr/share/licenses/earshot/copyright, packager: rpm}
scripts:
  preinstall: package/before-install
  postinstall: package/after-install
  preremove: package/before-remove
  postremove: package/after-remove
rpm:
  buildhost: localhost
