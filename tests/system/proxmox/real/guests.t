# Virtual machines on the plugin's disks, driven by qemu-server's own functions. Beside what Site.pm needs:
#   GUEST            the folder that tests/system/guest/build has made
#   GATEWAY_PIDS     a folder with files `here` and `pve2`; each gateway is started again when it has ended

use v5.36;

use Test::More;
use Time::HiRes qw(sleep time);

use Machine;
use Site;

my $is_nine = PVE::Storage::APIVER >= 12;
my @linux = ('-kernel', "$ENV{GUEST}/kernel", '-initrd', "$ENV{GUEST}/initrd", '-append', 'console=ttyS0 quiet');

my sub gateway ($name) { command('cat', "$ENV{GATEWAY_PIDS}/$name") =~ s/\s+//r }

my sub new_disk ($kibibytes) {
    my $disk = PVE::Storage::vdisk_alloc($cfg, 'tank', 500, 'raw', undef, $kibibytes);
    guest(500, $here, "virtio0: $disk\n");
    PVE::Storage::activate_volumes($cfg, [$disk]);
    return $disk;
}

my sub convert (@arguments) {
    $is_nine ? PVE::QemuServer::QemuImage::convert(@arguments) : PVE::QemuServer::qemu_img_convert(@arguments);
}

my sub mirror ($target) {
    my $mirror = ($is_nine ? 'PVE::QemuServer::BlockJob' : 'PVE::QemuServer')->can('qemu_drive_mirror');
    $mirror->(500, 'virtio0', $target, 500, 0, {}, 'complete');
}

my sub grow ($disk, $size) {
    my $resize = $is_nine ? \&PVE::QemuServer::Blockdev::resize : \&PVE::QemuServer::qemu_block_resize;
    $resize->(500, 'drive-virtio0', $cfg, $disk, $size);
}

subtest 'a copy outlasts the gateway' => sub {
    my ($data, $source, $target) = (random_file(16 << 20), map { new_disk(16 << 10) } 1, 2);
    convert($data, $source, 16 << 20, { 'source-path-format' => 'raw' });
    my $old = gateway('here');
    my $killer = fork // die "$!\n";
    if (!$killer) {
        await 'the copy', sub { api()->get('volumes/usage', volumes => full_name($target))->{data} };
        kill KILL => $old;
        POSIX::_exit(0);
    }
    convert($source, $target, 16 << 20, { bwlimit => 2048 });
    isnt gateway('here'), $old, 'the gateway was killed meanwhile';
    waitpid $killer, 0;
    holds $target, $data, 'the copy is whole';
    PVE::Storage::vdisk_free($cfg, $_) for $source, $target;
};

subtest 'a host crashes with writes in the cache' => sub {
    plan skip_all => 'a tenant sets no cache' if $ENV{NAMESPACE};
    fill(my $disk = new_disk(1024), random_file(1 << 20));
    my ($path, @volume) = (scalar PVE::Storage::path($cfg, $disk), volume => full_name($disk));
    my sub is_unflushed () { api()->get('volume-caches/get', @volume)->{unflushed} }
    api()->post('volume-caches/set', @volume, size => 1 << 20);
    my @writes = qw(qemu-img bench -q -f raw -w -t writeback -c 100000000 -d 1 --flush-interval 50 --pattern 7);
    my $writer = open(my $output, '-|', @writes, $path) or die "$!\n";
    await 'the cache', \&is_unflushed;
    kill KILL => gateway('here'), $writer;
    close $output;

    while_running 500, $disk, sub { PVE::Storage::activate_volumes($cfg, [$disk]) };
    ok is_unflushed(), 'a guest that still runs does not go on without them';
    local $SIG{__WARN__} = sub ($text) { like $text, qr/as in a power cut/, "the task's log tells" };
    PVE::Storage::activate_volumes($cfg, [$disk]);
    ok eval { command(qw(qemu-io -f raw -c), 'read -P 7 0 4k', $path) }, 'a guest starts' or diag $@;
    PVE::Storage::vdisk_free($cfg, $disk);
};

for my $style ('drive', $is_nine ? 'blockdev' : ()) {
    subtest "a machine boots from its disk, by -$style" => sub {
        # mov dx, 0x3f8; then mov al, LETTER and out dx, al for each letter; then cli and hlt.
        my $code = "\xba\xf8\x03" . join('', map { "\xb0$_\xee" } split //, "BOOTED\n") . "\xfa\xf4";
        open(my $sector, '>', "$work/sector") or die "$!\n";
        print $sector pack('a510 v', $code, 0xaa55);
        close $sector;
        fill(my $disk = new_disk(1024), "$work/sector");
        my $machine = Machine->start(500, Machine::disk_options(500, $disk, $style));
        await 'the boot sector', sub { $machine->text =~ /BOOTED/ };

        # This guest never touches its disk again, so only the plugin makes QEMU connect.
        grow($disk, 2 << 20);
        my ($medium) = map { $_->{inserted} // () } $machine->ask('query-block')->@*;
        is $medium->{image}{'virtual-size'}, 2 << 20, "an idle guest's disk grows";
        $machine->end;
        my $began = time;
        PVE::Storage::deactivate_volumes($cfg, [$disk]);
        PVE::Storage::vdisk_free($cfg, $disk);
        cmp_ok time - $began, '<', 10, 'removal does not wait for a guest that was killed';
    };

    subtest "Linux works on, by -$style" => sub {
        command(qw(mke2fs -q -F -t ext4), "$work/image", '32M');
        fill(my $disk = new_disk(32 << 10), "$work/image");
        my $machine = Machine->start(500, @linux, Machine::disk_options(500, $disk, $style));
        $machine->work;
        kill KILL => gateway('here');
        is $machine->work, 32 << 20, 'through a kill of the gateway';
        grow($disk, 48 << 20);
        is $machine->work, 48 << 20, 'with a disk that has grown';

        if ($style eq 'drive') {
            my $old = $disk;
            mirror($disk = new_disk(48 << 10));
            PVE::Storage::deactivate_volumes($cfg, [$old]);
            PVE::Storage::vdisk_free($cfg, $old);
            kill KILL => gateway('here');
            $machine->work;
            grow($disk, 64 << 20);
            is $machine->work, 64 << 20, "on a mirror's target, through a kill and growth";
        }

        guest(500, $here, "lock: migrate\nvirtio0: $disk\n");
        my $target = on 'pve2', sub {
            PVE::Storage::activate_volumes($cfg, [$disk]);
            Machine->start(501, @linux, Machine::disk_options(500, $disk, $style), '-incoming', "unix:$work/$style");
        };
        await 'the target', sub { -S "$work/$style" };
        $machine->ask('migrate', uri => "unix:$work/$style");
        await 'the migration', sub { $machine->ask('query-migrate')->{status} eq 'completed' };
        guest(500, 'pve2', "virtio0: $disk\n");
        $machine->end;
        PVE::Storage::deactivate_volumes($cfg, [$disk]);
        $target->work;
        is attached($disk), 'pve2', 'after a live migration';

        my @frozen = ($target->{pid}, gateway('pve2'));
        kill STOP => @frozen;
        guest(500, $here, "virtio0: $disk\n");
        my $began = time;
        PVE::Storage::activate_volumes($cfg, [$disk]);
        command(qw(qemu-img convert -f raw -O raw), scalar PVE::Storage::path($cfg, $disk), "$work/last");
        note sprintf 'recovery and a read of the disk took %.1f s', time - $began;
        cmp_ok time - $began, '<', 14, 'a recovery does not wait for a silent node';
        kill CONT => @frozen;
        sleep 8;    # in which the old guest would write several times
        holds $disk, "$work/last", 'the old node writes nothing when it wakes';
        $target->end;

        $machine = Machine->start(500, @linux, Machine::disk_options(500, $disk, $style));
        ok $machine->work, 'the guest starts again';
        $machine->end;
        PVE::Storage::vdisk_free($cfg, $disk);
    };
}

done_testing;
