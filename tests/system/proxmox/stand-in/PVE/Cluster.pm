package PVE::Cluster;

# Site.pm has its functions.

1;
