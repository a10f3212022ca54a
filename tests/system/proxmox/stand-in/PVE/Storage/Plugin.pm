package PVE::Storage::Plugin;

# Stands in for the base class of Proxmox's plugins, with the one method that ours inherits and calls.

use v5.36;

sub find_free_diskname ($class, $storeid, $scfg, $vmid, @) {
    my $disks = $class->list_images($storeid, $scfg, $vmid);
    my %is_taken = map { $_->{volid} =~ /-disk-(\d+)\z/ ? ($1 => 1) : () } @$disks;
    my $number = 0;
    $number++ while $is_taken{$number};
    return "vm-$vmid-disk-$number";
}

1;
