# What only Proxmox's real library can show, and block devices, which need root.

use v5.36;

use Test::More;

my @warnings;
BEGIN { $SIG{__WARN__} = sub ($text) { push @warnings, $text } }
use Site;
delete $SIG{__WARN__};

my $plugin = PVE::Storage::Plugin->lookup('storage');

subtest 'configuration' => sub {
    is_deeply \@warnings, [], 'the plugin loads without a warning at API ' . PVE::Storage::APIVER;
    ok $cfg->{ids}{tank}{shared}, 'the storage is shared';
    my $added = $plugin->check_config('new', { type => 'storage', pool => 'fast' }, 1, 1);
    my $text = PVE::Storage::Plugin->write_config('storage.cfg', { ids => { new => $added } });
    like $text, qr/^storage: new\n\tpool fast\n/m, 'an entry is written';
    ok eval { $plugin->check_config('new', { type => 'storage' }, 1, 1) }, 'it needs no option' or diag $@;
    refused sub { $plugin->check_config('new', { type => 'storage', 'gateway-sockets' => '/a,b' }, 1, 0) },
        qr/pattern/, 'a folder that QEMU would misread';
    $plugin->on_add_hook('tank', $cfg->{ids}{tank});
    refused sub { $plugin->on_add_hook('new', { $cfg->{ids}{tank}->%*, pool => 'missing' }) }, qr/missing/,
        'a pool that is not there';
};

subtest 'a poll starts no process' => sub {
    my $disk = PVE::Storage::vdisk_alloc($cfg, 'tank', 400, 'raw', undef, 1024);
    my $tracer = open(my $trace, '-|', 'sh', '-c', "exec strace -f -e trace=process,connect -p $$ 2>&1") or die "$!\n";
    like scalar <$trace>, qr/attached/, 'strace watches';
    {
        # The library waits for udev whenever any device of the machine has changed.
        no warnings qw(once redefine);
        local *PVE::Storage::uevent_seqnum = sub { 1 };
        ok PVE::Storage::storage_info($cfg)->{tank}{active}, 'status';
        is_deeply [map { "$_->{volid} $_->{content}" } PVE::Storage::volume_list($cfg, 'tank')->@*], ["$disk images"],
            'content';
        is scalar PVE::Storage::volume_size_info($cfg, $disk), 1 << 20, 'size';
    }
    kill TERM => $tracer;
    my $calls = join '', <$trace>;
    like $calls, qr/connect\(.*api\.sock/, 'strace saw the calls';
    unlike $calls, qr/fork|clone|exec/, 'and no new process';
    PVE::Storage::vdisk_free($cfg, $disk);
};

subtest 'templates and other storages' => sub {
    my $base = PVE::Storage::vdisk_create_base($cfg, PVE::Storage::vdisk_alloc($cfg, 'tank', 400, 'raw', undef, 1024));
    my $clone = PVE::Storage::vdisk_clone($cfg, $base, 401);
    refused sub { PVE::Storage::vdisk_free($cfg, $base) }, qr/in use by linked clones/, 'a template with clones stays';
    is_deeply [map { PVE::Storage::volume_has_feature($cfg, 'clone', $_) // 0 } $base, $clone], [1, 0], 'features';

    local $cfg->{ids}{files} = { type => 'dir', path => "$work/files", content => { images => 1 } };
    my $file = 'files:401/vm-401-disk-0.raw';
    is_deeply [PVE::Storage::volume_transfer_formats($cfg, $clone, $file, undef, undef, 0)], ['raw+size'], 'a format';
    fill($clone, my $data = random_file(1 << 20));

    # The directory storage imports only under pvesm, which runs without -T.
    my $read_header = \&PVE::Storage::Plugin::read_common_header;
    no warnings qw(prototype redefine);
    local *PVE::Storage::Plugin::read_common_header = sub ($stream) { ($read_header->($stream) =~ /(\d+)/)[0] };
    my $back;
    for my $way ([$clone, $file], [$file, 'tank:vm-402-disk-0']) {
        open(my $stream, '+>', "$work/stream") or die "$!\n";
        PVE::Storage::volume_export($cfg, $stream, $way->[0], 'raw+size', undef, undef, 0);
        open($stream, '<', "$work/stream") or die "$!\n";
        $back = PVE::Storage::volume_import($cfg, $stream, $way->[1], 'raw+size', undef, undef, 0, 0);
    }
    holds $back, $data, "a disk travels to Proxmox's directory storage and back";
    PVE::Storage::vdisk_free($cfg, $_) for $back, $clone, $base;
};

subtest 'an encrypted volume' => sub {
    api()->post('volumes/create', volume => full_name('vm-400-secret'), size => 1 << 20, passphrase => 'c2VjcmV0');
    refused sub { PVE::Storage::activate_volumes($cfg, ['tank:vm-400-secret']) }, qr/is encrypted/, 'is refused';
    PVE::Storage::vdisk_free($cfg, 'tank:vm-400-secret');
};

subtest 'a volume that was moved' => sub {
    plan skip_all => 'a tenant moves no volume' if $ENV{NAMESPACE};
    my $disk = PVE::Storage::vdisk_alloc($cfg, 'tank', 400, 'raw', undef, 1024);
    my sub volume (@words) { command(qw(storage volume), @words, '--data', $ENV{CLUSTER_FOLDER}) }
    volume('move', full_name($disk), 'other/elsewhere');
    refused sub { PVE::Storage::vdisk_free($cfg, $disk) }, qr{moved to other/elsewhere}, 'is not left behind';
    volume('rm', $_, '--now') for full_name($disk), 'other/elsewhere';
    PVE::Storage::vdisk_free($cfg, $disk);
};

subtest 'a container' => sub {
    my $disk = PVE::Storage::vdisk_alloc($cfg, 'tank', 410, 'raw', undef, 32 << 10);
    my sub place ($node) { guest(410, $node, "rootfs: $disk,size=32M\n", 'lxc') }
    my sub mount ($options, @snapshot) {
        PVE::Storage::activate_volumes($cfg, [$disk], @snapshot);
        command('mount', '-o', $options, PVE::Storage::map_volume($cfg, $disk, @snapshot), "$work/root");
    }
    my sub has ($file, $name) { ok eval { command('cmp', $file, "$work/root/file"); 1 }, $name }
    my ($first, $second) = map { random_file(1 << 20) } 1, 2;
    mkdir "$work/root";

    place($here);
    command('mkfs.ext4', '-q', PVE::Storage::map_volume($cfg, $disk));
    mount('rw');
    command('cp', $first, "$work/root/file");
    command('sync', '-f', "$work/root");
    PVE::Storage::volume_snapshot($cfg, $disk, 'vzdump');
    command('cp', $second, "$work/root/file");
    PVE::Storage::volume_resize($cfg, $disk, 48 << 20, 0);
    is command('blockdev', '--getsize64', PVE::Storage::map_volume($cfg, $disk)), (48 << 20) . "\n", 'its device grows';
    {
        local $SIG{__WARN__} = sub { };
        refused sub { PVE::Storage::deactivate_volumes($cfg, [$disk]) }, qr/failed/, 'a mounted device stays';
    }
    command('umount', "$work/root");

    mount('ro,noload', 'vzdump');
    has $first, 'a backup reads the snapshot';
    command('umount', "$work/root");

    api()->post('attachments/detach', volume => full_name($disk), force => \1);
    my sub maps () { command(qw(storage volume showmapped --json)) }
    await 'the map to fail', sub { maps() =~ /"failed"/ };
    place($here);
    mount('rw');
    has $second, 'a node that was fenced maps the volume anew';
    command('umount', "$work/root");

    PVE::Storage::volume_snapshot_rollback($cfg, $disk, 'vzdump');
    mount('ro,noload', 'vzdump');
    command('umount', "$work/root");
    PVE::Storage::volume_snapshot_delete($cfg, $disk, 'vzdump', 0);
    mount('rw');
    has $first, 'a rollback';
    command('umount', "$work/root");
    PVE::Storage::volume_snapshot($cfg, $disk, 'cloned');
    PVE::Storage::map_volume($cfg, $disk, 'cloned');
    PVE::Storage::deactivate_volumes($cfg, [$disk]);
    like maps(), qr/\A\[\s*\]/, "no map is left, not even a snapshot's";
    is attached($disk), '', 'and no attachment';
    PVE::Storage::vdisk_free($cfg, $disk);
};

done_testing;
