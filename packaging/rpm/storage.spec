# packaging/build lays the files out, and appends the scripts.
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: storage
Version: @VERSION@
Release: 1
Summary: Replicated virtual disks and S3 buckets on ordinary machines
License: Apache-2.0 AND MIT AND BSD-3-Clause
# The runtime's own libraries are for this program alone. The others are named as all distributions name them.
AutoReqProv: no
Requires: libc.so.6(GLIBC_@GLIBC@)(64bit), libgcc_s.so.1()(64bit), libstdc++.so.6()(64bit)
Requires: libssl.so.3()(64bit), libz.so.1()(64bit), /usr/share/zoneinfo/UTC
Requires: /usr/sbin/useradd, coreutils, e2fsprogs, grep, util-linux
Recommends: ca-certificates, chrony, cryptsetup, openldap, smartmontools, systemd

%description
Storage keeps data in several copies on the disks of a cluster's nodes, and
serves it over NVMe/TCP, iSCSI, NBD and S3. This package has all daemons and
the command that creates, joins and runs a cluster.

%files
%dir /etc/storage
%config(noreplace) /etc/storage/storage.conf
/usr/bin/storage
/usr/lib/storage
/usr/lib/firewalld/services/storage.xml
/usr/lib/systemd/system/machine-.scope.d
/usr/lib/systemd/system/storage*
/usr/lib/udev/rules.d/*
/usr/share/bash-completion/completions/storage
/usr/share/selinux/packages/storage_cluster.cil
%doc /usr/share/doc/storage
%doc /usr/share/man/man1/storage.1.gz
