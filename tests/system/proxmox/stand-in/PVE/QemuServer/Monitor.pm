package PVE::QemuServer::Monitor;

# Site.pm has its functions.

1;
