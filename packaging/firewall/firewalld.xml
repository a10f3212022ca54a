<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Storage</short>
  <description>A node of a Storage cluster: its daemons, its gateways, and VRRP for a shared address.</description>
  <!-- Monitor, OSDs, S3, NBD, the APIs, the dashboard and metrics -->
  <port protocol="tcp" port="10800-10999" />
  <!-- iSCSI -->
  <port protocol="tcp" port="3260" />
  <!-- NVMe/TCP and its discovery -->
  <port protocol="tcp" port="4420" />
  <port protocol="tcp" port="8009" />
  <!-- NFS for all shares, and the portmapper that clients of NFS 3 ask for that port -->
  <port protocol="tcp" port="2049" />
  <port protocol="tcp" port="111" />
  <port protocol="udp" port="111" />
  <!-- NFS, one port for each share -->
  <port protocol="tcp" port="20490-21489" />
  <protocol value="vrrp" />
</service>
