package PVE::Storage::Custom::Storage::Maps;

# Block devices on this host, for containers and for the state of a TPM. A `volume` here is the API's description of a
# volume or of a snapshot.

use v5.36;

use File::Basename 'basename';
use Time::HiRes 'sleep';

use PVE::Storage::Custom::Storage::Api;

use constant { COMMAND_LIMIT => 50, GROWTH_LIMIT => 20, UNMAP_ATTEMPTS => 6 };

my sub command ($store, @arguments) {
    my $output = '';
    $store->volume_command(\@arguments, timeout => COMMAND_LIMIT, outfunc => sub ($line) { $output .= $line });
    return ($output =~ /\A(.*)\z/s)[0];    # without taint
}

# The maps of a volume and of its snapshots. Most disks have none, and the folder tells so without a process.
my sub maps_of ($store, $volume) {
    opendir(my $folder, $ENV{STORAGE_MAPS} // '/run/storage-maps') or return;
    return if !grep { index($_, $volume->{uuid}) == 0 } readdir $folder;
    my $maps = PVE::Storage::Custom::Storage::Api::decode(command($store, 'showmapped', '--json'));
    return grep { $_->{uuid} eq $volume->{uuid} } @$maps;
}

my sub map_of ($store, $volume) {
    return (grep { $_->{snap} eq ($volume->{snapshot} // '-') } maps_of($store, $volume))[0];
}

my sub remove_map ($store, $map, $attempts = UNMAP_ATTEMPTS) {
    my $name = join('/', grep { length } $map->@{qw(pool namespace name)});
    $name .= "\@$map->{snap}" if $map->{snap} ne '-';

    # swtpm, udev and a lazy unmount close the device a moment after Proxmox has gone on.
    for (2 .. $attempts) {
        return if eval { command($store, 'unmap', $map->{device} || $name); 1 };
        sleep 0.5;
    }
    command($store, 'unmap', $map->{device} || $name);
    return;
}

# Returns the device's path.
sub add ($store, $volume, $is_read_only) {
    if (my $map = map_of($store, $volume)) {
        return $map->{device} if $map->{state} eq 'live';

        # A map that was fenced stays failed, also when its guest has come back to this node.
        remove_map($store, $map) if $map->{state} eq 'failed';
    }
    my ($transport) = $store->option('map-transport') =~ /\A(\w+)\z/;
    my @options = ('--via', $transport, $is_read_only ? '--read-only' : (), '--json');
    return PVE::Storage::Custom::Storage::Api::decode(command($store, 'map', $volume->{fullName}, @options))->{device};
}

sub remove ($store, $volume) {
    my $map = map_of($store, $volume);
    remove_map($store, $map) if $map;
    return;
}

sub is_mapped ($store, $volume) { defined map_of($store, $volume) }

# Proxmox leaves a snapshot mapped after it has cloned from it. A backup may still have one mounted.
sub remove_idle_snapshots ($store, $volume) {
    for my $map (grep { $_->{snap} ne '-' } maps_of($store, $volume)) {
        eval { remove_map($store, $map, 1); 1 } or warn "snapshot $map->{snap} stays mapped: $@";
    }
    return;
}

sub remove_with_snapshots ($store, $volume) {
    remove_map($store, $_) for maps_of($store, $volume);
    return;
}

# Proxmox grows a container's file system to the size of its device, right after the volume has grown.
sub await_size ($store, $volume) {
    my $map = map_of($store, $volume);
    return if !$map || $map->{state} ne 'live';
    my $file = '/sys/class/block/' . basename($map->{device}) . '/size';
    for (1 .. 10 * GROWTH_LIMIT) {
        open(my $sectors, '<', $file) or die "cannot read $file: $!\n";
        return if 512 * readline($sectors) >= $volume->{size};
        sleep 0.1;
    }
    warn "volume $volume->{fullName} has grown, but $map->{device} has not: restart its container, and run resize2fs "
        . "on the device\n";
    return;
}

1;
