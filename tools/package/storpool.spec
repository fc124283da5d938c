# Packs the installation that packages.sh has prepared. The scripts follow those of tools/debian.
%global __os_install_post %{nil}
%global _build_id_links none
%global _buildhost localhost
%global _binary_payload w6.gzdio
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: storpool
Version: %{storpool_version}
Release: 1
Summary: Distributed, shared-nothing block storage
License: Apache-2.0
Requires(post): systemd
Recommends: etcd
Recommends: libcurl.so.4()(64bit)

%description
Pools the drives of ordinary servers into replicated volumes. This package has
the daemons, their systemd units, and storpoolctl.

%package -n libstorpool
Summary: Client and appliance libraries of storpool

%description -n libstorpool
Libraries that use a storpool cluster, or run one inside a program.

%package -n libstorpool-devel
Summary: Development files for libstorpool
Requires: libstorpool = %{version}-%{release}

%description -n libstorpool-devel
C and C++ headers, files for CMake and pkg-config, and the API's .proto files.

%install
cp -aT "%{storpool_files}" "%{buildroot}"
cd "%{buildroot}"
mkdir etc usr/lib64
mv usr/share/storpool/storpool.conf etc
mv usr/lib/libstorpool* usr/lib/cmake usr/lib/pkgconfig usr/lib64
sed -i 's|{prefix}/lib|&64|' usr/lib64/pkgconfig/*
# rpm finds the dependencies of executable files only.
chmod 755 usr/lib64/*.so.*
cp -a usr/share/doc/storpool usr/share/doc/libstorpool

%post
# Not among the files, because some systems have merged sbin into bin.
for program in storpool_confget storpool_confshow; do
  [ -e "/usr/sbin/$program" ] || ln -sf "../bin/$program" "/usr/sbin/$program"
done
systemd-sysusers storpool.conf
systemd-tmpfiles --create storpool.conf || true
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
if [ "$1" -gt 1 ]; then
  echo "storpool: running daemons keep their release until you restart them, one node at a time"
fi

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl stop storpool_bridge.service
  systemctl stop storpool_client.service 'storpool_node*.service' storpool_metadata.service
  systemctl stop storpool_drives.socket
fi

%postun
if [ "$1" = 0 ]; then
  rm -f /usr/sbin/storpool_conf{get,show}
  rm -f /etc/systemd/system/multi-user.target.wants/storpool_{metadata,client,node,node@*}.service
  rm -f /etc/systemd/system/multi-user.target.wants/storpool_bridge.service
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi

%post -n libstorpool -p /sbin/ldconfig

%postun -n libstorpool -p /sbin/ldconfig

%files
%config(noreplace) /etc/storpool.conf
%license /usr/share/doc/storpool
/usr/bin/*
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/lib/tmpfiles.d/*
/usr/lib/udev/rules.d/*
/usr/share/bash-completion/completions/*
/usr/share/man/man8/*
/usr/share/storpool
/usr/share/zsh/site-functions/*

%files -n libstorpool
%license /usr/share/doc/libstorpool
/usr/lib64/*.so.*

%files -n libstorpool-devel
/usr/include/*
/usr/lib64/*.so
/usr/lib64/cmake/storpool
/usr/lib64/pkgconfig/*
