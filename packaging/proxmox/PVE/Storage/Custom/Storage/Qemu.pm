package PVE::Storage::Custom::Storage::Qemu;

# How QEMU and its tools reach a volume: by NBD on the gateway's Unix socket.

use v5.36;

use Time::HiRes 'sleep';

# Seconds for which requests wait for the gateway. After that the guest gets errors, which costs it its file systems.
use constant RECONNECT_DELAY => 86400;
use constant RESIZE_LIMIT => 30;

# Proxmox's functions that hand a path to QEMU as one whole argument, and whose work has to outlast the gateway. The
# target of a mirror even becomes the guest's disk.
my %takes_json = map { $_ => 1 } qw(
    PVE::QemuServer::qemu_drive_mirror
    PVE::QemuServer::qemu_img_convert
    PVE::QemuServer::BlockJob::qemu_drive_mirror
    PVE::QemuServer::QemuImage::convert
);

my sub is_json_wanted () {
    for (my $depth = 1; my $function = (caller $depth)[3]; $depth++) {
        return $takes_json{$function} if $function !~ /\A(?:PVE::Storage::|\(eval\))/ && $function =~ /::/;
    }
    return 0;
}

sub blockdev ($socket, $export) {
    return {
        driver => 'nbd',
        server => { type => 'unix', path => "$socket" },
        export => "$export",
        'reconnect-delay' => 0 + RECONNECT_DELAY,
    };
}

# An NBD URI has no place for a reconnect delay, and the commas of a json: name do not survive `-drive file=PATH,…`.
# So the delay follows the URI as a fragment: -drive and drive_add split it off at the comma as one more option, and
# all that take the path as a whole ignore it.
sub path ($socket, $export) {
    my $delay = RECONNECT_DELAY;
    return "nbd+unix:///$export?socket=$socket#,file.reconnect-delay=$delay" if !is_json_wanted();
    return qq(json:{"driver":"raw","file":{"driver":"nbd","server":{"type":"unix","path":"$socket"},)
        . qq("export":"$export","reconnect-delay":$delay}});
}

my sub ask ($vmid, @command) {
    require PVE::QemuServer::Monitor;
    return PVE::QemuServer::Monitor::mon_cmd($vmid, @command);
}

# The names of the block nodes by which a running machine's devices use an export.
sub block_nodes ($vmid, $export) {
    return map { $_->{'node-name'} }
        grep { $_ && $_->{file} =~ m{(?:///|"export": ?")\Q$export\E[?"]} }
        map { $_->{inserted} } ask($vmid, 'query-block')->@*;
}

# QEMU learns an export's size only when it connects, and connects again only when the disk is used. So after the
# gateway has hung up, this reads a sector until QEMU accepts the size. Proxmox's own block_resize then succeeds too.
sub announce_size ($vmid, $export, $size) {
    for my $node (block_nodes($vmid, $export)) {
        my $end = time + RESIZE_LIMIT;
        until (eval {
            my $read = qq(qemu-io $node "read 0 512");
            ask($vmid, 'human-monitor-command', 'command-line' => $read, timeout => RESIZE_LIMIT);
            ask($vmid, 'block_resize', 'node-name' => $node, size => int($size), timeout => RESIZE_LIMIT);
            1;
        }) {
            die "volume $export has grown, but guest $vmid sees that only after its next start: $@" if time > $end;
            sleep 0.1;
        }
    }
    return;
}

1;
