# What starts the command `storage`, and so takes longer. Site.pm says what this needs.

use v5.36;

use Test::More;

use Site;

my $data = random_file(1 << 20);
my $base = PVE::Storage::vdisk_create_base($cfg, PVE::Storage::vdisk_alloc($cfg, 'tank', 100, 'raw', undef, 1024));
my $clone = PVE::Storage::vdisk_clone($cfg, $base, 101);

subtest 'transfers' => sub {
    my sub receive ($volid, $may_rename) {
        open(my $stream, '<', "$work/stream") or die "$!\n";
        return PVE::Storage::volume_import($cfg, $stream, $volid, 'raw+size', undef, undef, 0, $may_rename);
    }

    # The guest has written what looks like the header of an image.
    command('qemu-img', 'create', '-q', '-f', 'qcow2', "$work/header", '1G');
    command('dd', "if=$work/header", "of=$data", 'conv=notrunc', 'status=none');
    fill($clone, $data);
    open(my $stream, '>', "$work/stream") or die "$!\n";
    PVE::Storage::volume_export($cfg, $stream, $clone, 'raw+size', undef, undef, 0);
    close $stream;
    refused sub { receive($base, 0) }, qr/exists/, 'an import replaces nothing';
    my $copy = receive($base, 1);
    is $copy, 'tank:base-100-disk-1', 'it takes the next name if it may';
    my $linked = PVE::Storage::vdisk_clone($cfg, $copy, 104);
    holds $linked, $data, 'the bytes have travelled, and an imported template has clones';
    PVE::Storage::vdisk_free($cfg, $_) for $linked, $copy;

    truncate "$work/stream", 8 + (1 << 19);
    refused sub { receive('tank:vm-105-disk-0', 0) }, qr/has 524288 bytes of a disk of 1048576/, 'a stream that is cut';
    is_deeply PVE::Storage::vdisk_list($cfg, 'tank', 105)->{tank}, [], 'leaves nothing';
};

subtest 'a stopped guest returns to a node that was fenced' => sub {
    guest(101, $here, "scsi0: $clone\n");
    PVE::Storage::activate_volumes($cfg, [$clone]);
    PVE::Storage::volume_snapshot($cfg, $clone, 'one');
    fill($clone, random_file(1 << 20));
    api()->post('attachments/detach', volume => full_name($clone), force => \1);
    PVE::Storage::volume_snapshot_rollback($cfg, $clone, 'one');
    PVE::Storage::activate_volumes($cfg, [$clone]);
    holds $clone, $data, 'and is rolled back there';
};

PVE::Storage::vdisk_free($cfg, $_) for $clone, $base;

done_testing;
