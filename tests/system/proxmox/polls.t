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
