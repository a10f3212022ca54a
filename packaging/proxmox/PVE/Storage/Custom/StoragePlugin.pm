package PVE::Storage::Custom::StoragePlugin;

# The storage type `storage` of Proxmox VE 8 and 9. The names of the methods and the order of their arguments are those
# of PVE::Storage::Plugin. Later versions add arguments at the end, so every signature takes more.

use v5.36;

use parent 'PVE::Storage::Plugin';

use List::Util 'min';

use PVE::Storage::Custom::Storage::Guests;
use PVE::Storage::Custom::Storage::Maps;
use PVE::Storage::Custom::Storage::Names;
use PVE::Storage::Custom::Storage::Qemu;
use PVE::Storage::Custom::Storage::Store;
use PVE::Storage::Custom::Storage::Streams;
use PVE::Storage::Custom::Storage::Volumes;

use constant NEWEST_API => 15;

# Seconds. pvestatd asks all storages in turn every 10, and pveproxy waits 30 for a list.
use constant { POLL_LIMIT => 5, LIST_LIMIT => 25 };

my sub store ($storeid, $scfg) { PVE::Storage::Custom::Storage::Store->new($storeid, $scfg) }

my sub volumes ($storeid, $scfg, %options) {
    return PVE::Storage::Custom::Storage::Volumes->new(store($storeid, $scfg), %options);
}

# Dies at once unless the gateway is there, with both of its sockets.
my sub space ($storeid, $scfg, $limit) {
    my @space = volumes($storeid, $scfg, limit => $limit, once => 1)->space;
    store($storeid, $scfg)->expect_nbd_socket;
    return @space;
}

my sub parse ($volname) { PVE::Storage::Custom::Storage::Names::parse($volname) }

my sub volname ($name, $base) { PVE::Storage::Custom::Storage::Names::volname($name, $base) }

my sub expect_name_of ($vmid, $name) {
    die "'$name' is no name for a disk of guest $vmid: it has to begin with vm-$vmid-\n"
        if parse($name)->{name} ne $name || index($name, "vm-$vmid-") != 0;
}

# Configuration

# Proxmox refuses a number above its own, and warns of one below.
sub api ($class) { min(PVE::Storage::APIVER(), NEWEST_API) }

sub type ($class) { 'storage' }

push @PVE::Storage::Plugin::SHARED_STORAGE, __PACKAGE__->type;

sub plugindata ($class) {
    return {
        content => [{ images => 1, rootdir => 1 }, { images => 1, rootdir => 1 }],
        format => [{ raw => 1 }, 'raw'],
        'sensitive-properties' => {},
    };
}

# All plugins share one set of names, in which `pool` and `namespace` exist already.
sub properties ($class) {
    my %folder = (type => 'string', pattern => PVE::Storage::Custom::Storage::Store::FOLDER);
    my %properties = (
        'gateway-sockets' => {
            %folder,
            maxLength => 98,    # a socket's path has at most 107 bytes
            description => "Folder of the gateway's api.sock and nbd.sock.",
        },
        'cluster-folder' => { %folder, description => "What the command 'storage' gets as --data." },
        'map-transport' => {
            type => 'string',
            enum => [qw(nbd ublk fuse)],
            description => 'How volumes of containers and TPMs become block devices.',
        },
        'trash-days' => {
            type => 'integer',
            minimum => 0,
            maximum => 3650,
            description => "How long removed disks stay in the cluster's trash.",
        },
    );
    my $defaults = PVE::Storage::Custom::Storage::Store::DEFAULTS;
    $properties{$_}{default} = $defaults->{$_} for grep { exists $defaults->{$_} } keys %properties;
    return \%properties;
}

sub options ($class) {
    return {
        (map { $_ => { optional => 1, fixed => 1 } } qw(pool namespace)),
        (map { $_ => { optional => 1 } } qw(nodes disable content shared bwlimit format), keys $class->properties->%*),
    };
}

sub on_add_hook ($class, $storeid, $scfg, @) {
    my $node = PVE::Storage::Custom::Storage::Guests::this_node();
    my $is_here = !$scfg->{nodes} || grep { lc eq $node } keys $scfg->{nodes}->%*;
    space($storeid, $scfg, LIST_LIMIT) if $is_here && !$scfg->{disable};
    return undef;
}

# The storage

# Proxmox calls these two before nearly every call, and gives up at once if one fails. So they ask nothing, and the call
# itself waits for a gateway that restarts. A poll gets its quick verdict from `status`.
sub check_connection ($class, @) { 1 }

sub activate_storage ($class, @) { 1 }

sub deactivate_storage ($class, @) { 1 }

sub status ($class, $storeid, $scfg, @) { (space($storeid, $scfg, POLL_LIMIT), 1) }

sub list_images ($class, $storeid, $scfg, $vmid = undef, $vollist = undef, @) {
    my %is_wanted = map { $_ => 1 } ($vollist // [])->@*;
    my @images = map { {
        volid => "$storeid:$_->{volname}",
        vmid => $_->{vmid},
        format => 'raw',
        size => $_->{size} // 0,
        ctime => PVE::Storage::Custom::Storage::Volumes::unix_time($_->{created}),
        $_->{base} ? (parent => $_->{base}) : (),
    } } volumes($storeid, $scfg, limit => LIST_LIMIT)->list($vollist ? undef : $vmid);
    return [grep { !$vollist || $is_wanted{ $_->{volid} } } @images];
}

# Volumes

sub parse_volname ($class, $volname, @) {
    return ('images', parse($volname)->@{qw(name vmid base base_vmid is_base)}, 'raw');
}

sub volume_has_feature ($class, $scfg, $feature, $storeid, $volname, $snapshot = undef, @) {
    state $features = {
        disk => [qw(snapshot copy sparseinit template rename)],
        base => [qw(clone copy sparseinit)],
        snapshot => [qw(snapshot clone copy)],
    };
    my $kind = $snapshot ? 'snapshot' : parse($volname)->{is_base} ? 'base' : 'disk';
    return (grep { $_ eq $feature } $features->{$kind}->@*) ? 1 : undef;
}

sub volume_size_info ($class, $scfg, $storeid, $volname, $timeout = undef, @) {
    my $volumes = volumes($storeid, $scfg, limit => $timeout);
    my $volume = $volumes->get($volname);
    return $volume->{size} if !wantarray;
    my $created = PVE::Storage::Custom::Storage::Volumes::unix_time($volume->{created});

    # Counting takes long for a large disk, and Proxmox also asks in this way before each clone and move.
    my $used = volumes($storeid, $scfg, limit => $timeout ? $timeout / 2 : LIST_LIMIT)->used_bytes($volname);
    return ($volume->{size}, 'raw', $used // $volume->{size}, $volumes->base_of($volume), $created);
}

sub alloc_image ($class, $storeid, $scfg, $vmid, $format, $name, $kibibytes, @) {
    die "this storage has only raw disks, no $format\n" if $format ne 'raw';
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid, $format);
    expect_name_of($vmid, $name);
    volumes($storeid, $scfg)->create($name, $kibibytes * 1024);
    return $name;
}

sub free_image ($class, $storeid, $scfg, $volname, @) {
    volumes($storeid, $scfg)->remove($volname);
    return undef;
}

sub create_base ($class, $storeid, $scfg, $volname, @) {
    my $disk = parse($volname);
    die "$volname is a template's disk already\n" if $disk->{is_base};
    my $name = $disk->{name} =~ s/\Avm-/base-/r;
    volumes($storeid, $scfg)->make_base($volname, $name);
    return volname($name, $disk->{base});
}

sub clone_image ($class, $scfg, $storeid, $volname, $vmid, $snapshot = undef, @) {
    my $source = parse($volname);
    die "a linked clone needs a template's disk or a snapshot, and $volname is neither\n"
        if !$source->{is_base} && !$snapshot;
    my $name = $class->find_free_diskname($storeid, $scfg, $vmid, 'raw');
    volumes($storeid, $scfg)->clone($volname, $snapshot || PVE::Storage::Custom::Storage::Names::BASE_SNAPSHOT, $name);
    return volname($name, $snapshot ? undef : $source->{name});
}

sub rename_volume ($class, $scfg, $storeid, $volname, $vmid, $name = undef, @) {
    my $disk = parse($volname);
    die "$volname is a template's disk, which keeps its name\n" if $disk->{is_base};
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid, 'raw');
    expect_name_of(parse($name)->{vmid}, $name);
    volumes($storeid, $scfg)->move_to($volname, $name);
    return "$storeid:" . volname($name, $disk->{base});
}

sub volume_resize ($class, $scfg, $storeid, $volname, $bytes, $running = undef, $snapshot = undef, @) {
    die "a snapshot cannot be resized\n" if $snapshot;
    my ($store, $volumes) = (store($storeid, $scfg), volumes($storeid, $scfg));
    my $volume = $volumes->grow($volname, $bytes);
    PVE::Storage::Custom::Storage::Maps::await_size($store, $volume);
    if ($running) {
        $volumes->reconnect($volname);
        my @guests = PVE::Storage::Custom::Storage::Guests->load->users_of($storeid, parse($volname));
        PVE::Storage::Custom::Storage::Qemu::announce_size($_, $store->full_name($volname), $volume->{size})
            for PVE::Storage::Custom::Storage::Guests::running_machines(@guests);
    }
    return $volume->{size};
}

sub get_volume_attribute ($class, $scfg, $storeid, $volname, $attribute, @) {
    return undef if $attribute ne 'notes' && $attribute ne 'protected';
    my $value = volumes($storeid, $scfg, limit => LIST_LIMIT)->note($volname, $attribute);
    return $attribute eq 'notes' ? $value : $value ? 1 : 0;
}

sub update_volume_attribute ($class, $scfg, $storeid, $volname, $attribute, $value, @) {
    die "this storage has no attribute '$attribute'\n" if $attribute ne 'notes' && $attribute ne 'protected';
    volumes($storeid, $scfg)->set_note($volname, $attribute, $attribute eq 'notes' ? $value : $value ? 1 : '');
    return undef;
}

# Use on this node

sub path ($class, $scfg, $volname, $storeid, $snapshot = undef, @) {
    my $store = store($storeid, $scfg);
    my $path = PVE::Storage::Custom::Storage::Qemu::path($store->nbd_socket, $store->full_name($volname, $snapshot));
    return wantarray ? ($path, parse($volname)->{vmid}, 'images') : $path;
}

sub qemu_blockdev_options ($class, $scfg, $storeid, $volname, $machine = undef, $options = undef, @) {
    my $store = store($storeid, $scfg);
    my $export = $store->full_name($volname, ($options // {})->{'snapshot-name'});
    return PVE::Storage::Custom::Storage::Qemu::blockdev($store->nbd_socket, $export);
}

sub activate_volume ($class, $storeid, $scfg, $volname, $snapshot = undef, @) {
    # Otherwise a container's volumes would first be mapped in a hook of LXC, which AppArmor confines.
    my $is_mounted = !$snapshot && PVE::Storage::Custom::Storage::Guests->load->has_container(parse($volname)->{vmid});
    if ($is_mounted) {
        $class->map_volume($storeid, $scfg, $volname);
    } else {
        volumes($storeid, $scfg)->claim($volname, $snapshot);
        store($storeid, $scfg)->expect_nbd_socket;
    }
    return 1;
}

sub deactivate_volume ($class, $storeid, $scfg, $volname, $snapshot = undef, @) {
    volumes($storeid, $scfg)->release($volname, $snapshot);
    return 1;
}

sub map_volume ($class, $storeid, $scfg, $volname, $snapshot = undef, @) {
    my $volume = volumes($storeid, $scfg)->claim($volname, $snapshot);
    return PVE::Storage::Custom::Storage::Maps::add(store($storeid, $scfg), $volume, parse($volname)->{is_base});
}

sub unmap_volume ($class, $storeid, $scfg, $volname, $snapshot = undef, @) {
    my $volume = volumes($storeid, $scfg)->find($volname, $snapshot) or return 1;
    PVE::Storage::Custom::Storage::Maps::remove(store($storeid, $scfg), $volume);
    return 1;
}

# Snapshots

sub volume_qemu_snapshot_method ($class, @) { 'storage' }

sub volume_snapshot_needs_fsfreeze (@) { 1 }

sub volume_snapshot ($class, $scfg, $storeid, $volname, $snapshot, @) {
    volumes($storeid, $scfg)->take_snapshot($volname, $snapshot);
    return undef;
}

sub volume_snapshot_delete ($class, $scfg, $storeid, $volname, $snapshot, @) {
    volumes($storeid, $scfg)->remove_snapshot($volname, $snapshot);
    return undef;
}

# Proxmox asks this of all disks before it stops the guest and changes the first one.
sub volume_rollback_is_possible ($class, $scfg, $storeid, $volname, $snapshot, @) {
    volumes($storeid, $scfg)->get($volname, $snapshot);
    return 1;
}

sub volume_snapshot_rollback ($class, $scfg, $storeid, $volname, $snapshot, @) {
    volumes($storeid, $scfg)->roll_back($volname, $snapshot);
    return undef;
}

sub volume_snapshot_info ($class, $scfg, $storeid, $volname, @) {
    return {
        map {
            $_->{name} => {
                id => $_->{id},
                timestamp => PVE::Storage::Custom::Storage::Volumes::unix_time($_->{created}),
                'virtual-size' => $_->{size},
            }
        } (volumes($storeid, $scfg)->get($volname)->{snapshots} // [])->@*
    };
}

# Proxmox needs this only for chains of qcow2 files.
sub rename_snapshot ($class, @) { die "this storage cannot rename snapshots\n" }

# Transfers

sub volume_export_formats ($class, $scfg, $storeid, $volname, $snapshot, $base, $with_snapshots, @) {
    return PVE::Storage::Custom::Storage::Streams::formats($base, $with_snapshots);
}

sub volume_import_formats ($class, @arguments) { $class->volume_export_formats(@arguments) }

sub volume_export ($class, $scfg, $storeid, $stream, $volname, $format, $snapshot, $base, $with_snapshots, @) {
    PVE::Storage::Custom::Storage::Streams::expect_format($format, $base, $with_snapshots);
    PVE::Storage::Custom::Storage::Streams::send_disk(store($storeid, $scfg), $stream, $volname, $snapshot);
    return;
}

sub volume_import ($class, $scfg, $storeid, $stream, $volname, $format, $, $base, $with_snapshots, $may_rename, @) {
    PVE::Storage::Custom::Storage::Streams::expect_format($format, $base, $with_snapshots);
    my $disk = parse($volname);
    my $choose_name = sub () {
        return $disk->{name} if !volumes($storeid, $scfg)->find($volname);
        die "volume $storeid:$disk->{name} exists\n" if !$may_rename;
        my $name = $class->find_free_diskname($storeid, $scfg, $disk->{vmid}, 'raw');
        return $disk->{is_base} ? $name =~ s/\Avm-/base-/r : $name;
    };
    $choose_name->();    # fails before the data is sent
    my $store = store($storeid, $scfg);
    return "$storeid:"
        . PVE::Storage::Custom::Storage::Streams::receive_disk($store, $stream, $disk->{vmid}, $choose_name);
}

1;
