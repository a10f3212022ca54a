# What pvestatd asks every ten seconds. Site.pm says what this needs; $LIMIT is the namespace's, in bytes.

use v5.36;

use IO::Socket::UNIX;
use Test::More;

use Site;

my sub poll () { PVE::Storage::storage_info($cfg)->{tank} }

subtest 'figures' => sub {
    my $disk = PVE::Storage::vdisk_alloc($cfg, 'tank', 300, 'raw', undef, 8 << 10);
    if ($ENV{NAMESPACE}) {
        is poll()->{used}, 8 << 20, "a namespace counts its volumes' sizes";
    } else {
        fill($disk, random_file(8 << 20));
        await 'the figures of the pool', sub { poll()->{used} >= 8 << 20 };
    }
    my $status = poll();
    ok $status->{active} && $status->{avail} > 0, 'the storage is active, and has room';
    is $status->{total}, $ENV{LIMIT} || $status->{used} + $status->{avail}, 'the total';
    refused sub { PVE::Storage::vdisk_alloc($cfg, 'tank', 300, 'raw', undef, $ENV{LIMIT} >> 10) }, qr/FULL/, 'the limit'
        if $ENV{LIMIT};
    PVE::Storage::vdisk_free($cfg, $disk);
};

subtest 'calls wait for a gateway that restarts' => sub {
    my $folder = "$work/restarting";
    mkdir $folder or die "$!\n";
    local $cfg->{ids}{tank}{'gateway-sockets'} = $folder;
    my $comes_back = sub ($call, @sockets) {
        unlink "$folder/$_.sock" for qw(nbd api);
        no warnings qw(once redefine);

        # The gateway is back when the plugin has paused for the first time.
        local *PVE::Storage::Custom::Storage::Api::sleep = sub : prototype(;@) {
            symlink "$ENV{SOCKETS}/$_.sock", "$folder/$_.sock" for @sockets;
        };
        return $call->();
    };
    my $disk = $comes_back->(sub { PVE::Storage::vdisk_alloc($cfg, 'tank', 301, 'raw', undef, 1 << 10) }, qw(nbd api));
    my $list = $comes_back->(sub { PVE::Storage::vdisk_list($cfg, 'tank', 301) }, qw(nbd api));
    is $list->{tank}[0]{volid}, $disk, 'a list';
    my $activate = sub { PVE::Storage::activate_volumes($cfg, [$disk]) };
    $comes_back->($activate, qw(nbd api));
    is attached($disk), $here, 'a start';

    refused sub { $comes_back->($activate, 'api') }, qr/no NBD socket/, 'a gateway that QEMU could not reach';
    local $SIG{__WARN__} = sub (@) { };
    ok !poll()->{active}, 'a poll finds that too';
    $comes_back->(sub { PVE::Storage::deactivate_volumes($cfg, [$disk]) }, qw(nbd api));
    $comes_back->(sub { PVE::Storage::vdisk_free($cfg, $disk) }, qw(nbd api));
};

subtest 'a gateway that is away or silent' => sub {
    local $cfg->{ids}{tank}{'gateway-sockets'} = $work;
    my $log = '';
    local $SIG{__WARN__} = sub ($text) { $log .= $text };
    ok !poll()->{active}, 'the storage is not active';
    like $log, qr/no gateway answers at \Q$work\E.api.sock/, 'the log says why';

    my @silent = map { IO::Socket::UNIX->new(Local => "$work/$_.sock", Listen => 8) // die "$!\n" } qw(api nbd);
    refused sub { PVE::Storage::volume_size_info($cfg, 'tank:vm-300-disk-0', 0.2) }, qr/not answered in 0.2 s/,
        "the caller's time limit holds";
    return if !$ENV{PROXMOX_TREES};
    ok !poll()->{active}, 'a poll ends';
    like $log, qr/not answered in 5 s/, 'at its own limit';
};

done_testing;
