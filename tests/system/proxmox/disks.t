# The life of disks, through PVE::Storage or its stand-in. Site.pm says what this needs.

use v5.36;

use Test::More;

use Site;

my sub names (@filter) { [sort map { $_->{volid} } PVE::Storage::vdisk_list($cfg, 'tank', @filter)->{tank}->@*] }

my sub size ($volid) { scalar PVE::Storage::volume_size_info($cfg, $volid) }

my sub alloc ($vmid, $name, $kibibytes) { PVE::Storage::vdisk_alloc($cfg, 'tank', $vmid, 'raw', $name, $kibibytes) }

my ($first, $second) = map { random_file(1 << 20) } 1, 2;
guest(100, $here, '');
my $disk = alloc(100, undef, 1024);

subtest 'names and sizes' => sub {
    is $disk, 'tank:vm-100-disk-0', 'the first free name';
    my %odd = ('disk-1' => 528, cloudinit => 4096, 'state-before_upgrade' => 75 << 10, 'fleece-0' => 100.5);
    is size(alloc(100, "vm-100-$_", $odd{$_})), $odd{$_} * 1024, "$_ has its exact size" for sort keys %odd;
    is size(alloc(1000, undef, 1 << 40)), 1 << 50, 'the largest size' if !$ENV{NAMESPACE};
    is_deeply names(100), [map { "tank:vm-100-$_" } sort 'disk-0', keys %odd], 'a guest has only its own disks';
    is_deeply names(undef, [$disk]), [$disk], 'a list of chosen disks';
    refused sub { alloc(100, 'vm-100-disk-0', 1024) }, qr/EXISTS/, 'a name that is taken, with the same size';
    refused sub { alloc(100, 'vm-101-disk-0', 1024) }, qr/begin with vm-100-/, "another guest's name";
    refused sub { alloc(100, "vm-100-a$_", 1024) }, qr/no name of a disk/, 'a bad name' for ',b', '/../b', '@b', "\n";
    refused sub { PVE::Storage::path($cfg, $disk, 'a,b') }, qr/no name of a snapshot/, "a snapshot's bad name";
    refused sub { PVE::Storage::vdisk_alloc($cfg, 'tank', 100, 'qcow2', undef, 4) }, qr/only raw/, 'another format';
    PVE::Storage::vdisk_free($cfg, $_) for grep { $_ ne $disk } names()->@*;
};

subtest 'snapshots' => sub {
    PVE::Storage::activate_volumes($cfg, [$disk]);
    fill($disk, $first);
    PVE::Storage::volume_snapshot($cfg, $disk, 'one');
    fill($disk, $second);
    refused sub { PVE::Storage::volume_snapshot($cfg, $disk, 'one') }, qr/exists/, 'an old snapshot is not adopted';
    PVE::Storage::volume_snapshot($cfg, $disk, 'two');
    my $info = PVE::Storage::volume_snapshot_info($cfg, $disk);
    is_deeply [sort keys %$info], [qw(one two)], 'both are listed';
    cmp_ok abs($info->{one}{timestamp} - time), '<', 900, 'with their times';
    holds $disk, $first, 'a snapshot is read', 'one';

    PVE::Storage::volume_resize($cfg, $disk, 3 << 20, 0);
    is_deeply [(PVE::Storage::volume_size_info($cfg, $disk))[0 .. 2]], [3 << 20, 'raw', 1 << 20], 'size and use';
    {
        my $get = \&PVE::Storage::Custom::Storage::Api::get;
        no warnings 'redefine';
        local *PVE::Storage::Custom::Storage::Api::get = sub ($api, $route, @fields) {
            $get->($route eq 'volumes/usage' ? ref($api)->new($api->{path}, limit => 1e-9) : $api, $route, @fields);
        };
        is +(PVE::Storage::volume_size_info($cfg, $disk))[2], 3 << 20, 'a disk that takes too long to count';
    }
    refused sub { PVE::Storage::volume_resize($cfg, $disk, 1 << 20, 0) }, qr/REFUSED/, 'no disk shrinks';

    PVE::Storage::volume_snapshot_rollback($cfg, $disk, 'one');
    holds $disk, $first, 'a rollback past a newer snapshot, of a disk that was never deactivated';
    my $branch = PVE::Storage::vdisk_clone($cfg, $disk, 103, 'two');
    PVE::Storage::volume_snapshot_delete($cfg, $disk, $_, 0) for qw(one two two);
    is_deeply PVE::Storage::volume_snapshot_info($cfg, $disk), {}, 'snapshots are removed';
    holds $branch, $second, 'a clone outlives its snapshot';
    PVE::Storage::vdisk_free($cfg, $branch);
};

my ($base, $clone);
subtest 'templates' => sub {
    api()->post('snapshots/create', snapshot => full_name($disk) . '@__base__');    # of an attempt that was cut off
    PVE::Storage::activate_volumes($cfg, [$disk]);
    fill($disk, $second);
    $base = PVE::Storage::vdisk_create_base($cfg, $disk);
    $clone = PVE::Storage::vdisk_clone($cfg, $base, 101);
    is $clone, 'tank:base-100-disk-0/vm-101-disk-0', "a linked clone's name";
    is_deeply [(PVE::Storage::parse_volname($cfg, $clone))[0 .. 4]], [qw(images vm-101-disk-0 101 base-100-disk-0 100)],
        'its parts';
    is_deeply names(), [$base, $clone], 'the list has the same names';
    holds $clone, $second, 'it begins as the template';
    fill($clone, $first);
    holds $base, $second, 'the template stays as it is';
    on $_, sub { PVE::Storage::activate_volumes($cfg, [$base]) } for $here, 'pve2', 'pve3';
    is attached($base), '', 'all nodes may read it';

    PVE::Storage::activate_volumes($cfg, [$clone]);
    $clone = PVE::Storage::rename_volume($cfg, $clone, 102, undef);
    is $clone, 'tank:base-100-disk-0/vm-102-disk-0', 'a clone passes to another guest';
    holds $clone, $first, 'with its data';
};

subtest 'notes, protection and the trash' => sub {
    PVE::Storage::update_volume_attribute($cfg, $clone, notes => "Gr\x{fc}\x{df}e \x{2603}\n\"two\"");
    is PVE::Storage::get_volume_attribute($cfg, $clone, 'notes'), "Gr\x{fc}\x{df}e \x{2603}\n\"two\"", 'notes';
    PVE::Storage::update_volume_attribute($cfg, $clone, protected => 1);
    refused sub { PVE::Storage::vdisk_free($cfg, $clone) }, qr/protected/, 'a protected disk stays';
    PVE::Storage::update_volume_attribute($cfg, $clone, protected => 0);
    {
        delete local $cfg->{ids}{tank}{'trash-days'};
        PVE::Storage::vdisk_free($cfg, $clone);
    }
    api()->post('trash/restore', volume => full_name($clone));
    holds $clone, $first, 'a removed disk comes back from the trash';
    PVE::Storage::vdisk_free($cfg, $_) for $clone, $base, $base;
    is_deeply names(), [], 'no disk is left';
    my $trash = api()->get('trash/list', pool => 'volumes');
    is_deeply [grep { $_->{name} =~ /^(vm|base)-10\d+-/ } $trash->{volumes}->@*], [],
        'nor in the trash';
};

done_testing;
