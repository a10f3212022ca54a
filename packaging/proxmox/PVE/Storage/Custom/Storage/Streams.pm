package PVE::Storage::Custom::Storage::Streams;

# Proxmox's format raw+size, in which disks travel to other storages and clusters: the size, then all bytes.

use v5.36;

use PVE::Storage::Custom::Storage::Names;
use PVE::Storage::Custom::Storage::Volumes;

use constant { FORMAT => 'raw+size', HEADER_BYTES => 8 };

my sub volumes ($store) { PVE::Storage::Custom::Storage::Volumes->new($store) }

my sub read_size ($stream) {
    my $header = '';
    while (length $header < HEADER_BYTES) {
        sysread($stream, $header, HEADER_BYTES - length $header, length $header)
            or die "the stream has ended before it has told the disk's size\n";
    }
    return unpack 'Q<', $header;
}

sub formats ($base_snapshot, $with_snapshots) { defined $base_snapshot || $with_snapshots ? () : FORMAT }

sub expect_format ($format, $base_snapshot, $with_snapshots) {
    die "this storage transfers disks only as ${\FORMAT}, not as $format\n" if $format ne FORMAT;
    die "this storage transfers disks only whole and without their snapshots\n"
        if !formats($base_snapshot, $with_snapshots);
    return;
}

sub send_disk ($store, $stream, $volname, $snapshot) {
    my $volume = volumes($store)->get_plain($volname, $snapshot);
    syswrite($stream, pack('Q<', $volume->{size})) == HEADER_BYTES or die "cannot write the stream: $!\n";
    $store->volume_command(['export', $volume->{fullName}, '-'], output => '>&' . fileno($stream));
    return;
}

# The disk gets its name only when it is whole. `$choose_name` returns that name.
sub receive_disk ($store, $stream, $vmid, $choose_name) {
    my $size = read_size($stream);
    my $name;
    my $partial = sprintf 'vm-%d-import-%x-%x', $vmid, time, $$;
    eval {
        # Without a format, a header that the guest has written would decide how the bytes are read.
        my @import = ('import', '-', $store->full_name($partial), '--format', 'raw');
        $store->volume_command(\@import, input => '<&' . fileno($stream), outfunc => sub { });
        my $volumes = volumes($store);
        my $received = $volumes->get($partial)->{size};
        die "the stream has $received bytes of a disk of $size\n" if $received != $size;
        $volumes->grow($partial, $size);    # to whole sectors
        $name = $choose_name->();
        my $is_base = PVE::Storage::Custom::Storage::Names::parse($name)->{is_base};
        $is_base ? $volumes->make_base($partial, $name) : $volumes->move_to($partial, $name);
        1;
    } and return $name;

    my $error = $@;
    eval { volumes($store)->remove($partial); 1 } or warn "cannot remove $partial: $@";
    die $error;
}

1;
