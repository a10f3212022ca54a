package PVE::Storage::Custom::Storage::Guests;

# What the Proxmox cluster knows of its guests. A guest may run only on the node that has its configuration, and the
# HA manager moves a configuration only after it has given the node up. So that place decides who may have a disk.

use v5.36;

use PVE::Cluster;
use PVE::INotify;

sub this_node () { lc PVE::INotify::nodename() }

sub load ($class) {
    PVE::Cluster::cfs_update(1);
    return bless { ids => PVE::Cluster::get_vmlist()->{ids} // {} }, $class;
}

sub is_member ($self, $node) {
    return scalar grep { lc eq $node } PVE::Cluster::get_nodelist()->@*;
}

# Dies unless this node's view is that of the majority.
sub expect_quorum ($self) { PVE::Cluster::check_cfs_quorum() }

# Returns { id, node, is_container, is_migrating, config }; nothing if there is no such guest, or it has moved since
# the list of guests was loaded.
sub find ($self, $vmid) {
    my $entry = $self->{ids}{$vmid} or return;
    my $is_container = $entry->{type} eq 'lxc';
    my $folder = $is_container ? 'lxc' : 'qemu-server';
    my $config = PVE::Cluster::get_config("nodes/$entry->{node}/$folder/$vmid.conf") // return;
    my $current = $config =~ s/^\[.*//msr;    # snapshots follow in sections
    return {
        id => $vmid,
        node => lc $entry->{node},
        is_container => $is_container,
        is_migrating => scalar($current =~ /^lock:\s*migrate\s*$/m),
        config => $config,
    };
}

sub has_container ($self, $vmid) {
    my $entry = $self->{ids}{$vmid};
    return $entry && $entry->{type} eq 'lxc' && lc $entry->{node} eq this_node();
}

# The guests that have a disk in their configuration, which need not be the guest in its name. A disk that no guest
# has yet belongs to that one. This reads every configuration.
sub users_of ($self, $storeid, $disk) {
    my $line = qr/^[a-z]+\d*:\s*(?:\S*[,=])?\Q$storeid\E:(?:[^\s,\/]+\/)?\Q$disk->{name}\E(?:,|\s*$)/m;
    my @ids = map { /\A(\d+)\z/a } sort keys $self->{ids}->%*;    # without taint
    my @users = grep { $_->{config} =~ $line } map { $self->find($_) } @ids;
    return @users ? @users : $self->find($disk->{vmid});
}

# The ids of those guests that are virtual machines with a process on this node.
sub running_machines (@guests) {
    require PVE::QemuServer::Helpers;
    return grep { PVE::QemuServer::Helpers::vm_running_locally($_) } map { $_->{id} } @guests;
}

1;
