package PVE::QemuServer::Helpers;

# No machine runs, unless a test says otherwise.

sub vm_running_locally { undef }

1;
