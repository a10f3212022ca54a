package PVE::INotify;

# Site.pm has its functions.

1;
