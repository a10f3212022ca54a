package Machine;

# A QEMU with one disk, whose options come from Proxmox's own code, and whose monitor that code can reach.

use v5.36;

use IPC::Open2;
use JSON;

use PVE::QemuServer;

use Site;

{
    no warnings 'redefine';
    *PVE::QemuConfig::assert_config_exists_on_node = sub { };    # would look into /etc/pve
}

# Proxmox VE 9 takes -blockdev for new machine types, and -drive for older ones.
sub disk_options ($vmid, $volid, $style) {
    my $drive = PVE::QemuServer::Drive::parse_drive('virtio0', "$volid,aio=threads");
    my @device = ('-device', 'virtio-blk-pci,id=virtio0,drive=drive-virtio0,bootindex=1');
    if ($style eq 'drive') {
        return ('-drive', PVE::QemuServer::print_drive_commandline_full($cfg, $vmid, $drive), @device);
    }
    return (
        '-object', encode_json(PVE::QemuServer::Blockdev::generate_throttle_group($drive)),
        '-blockdev', encode_json(PVE::QemuServer::Blockdev::generate_drive_blockdev($cfg, $drive, '10.0', {})),
        @device,
    );
}

my @all;
END { local $?; $_->end for @all }

sub start ($class, $vmid, @options) {
    my $files = "/var/run/qemu-server/$vmid";
    my @machine = (qw(qemu-system-x86_64 -M q35 -cpu max -m 192M -display none -no-reboot -nic none -serial stdio));
    my @monitor = ('-qmp', "unix:$files.qmp,server=on,wait=off", '-pidfile', "$files.pid");
    unlink "$files.qmp";
    my $pid = open2(my $console, my $keyboard, @machine, @monitor, @options);
    $console->blocking(0);
    push @all, bless { vmid => $vmid, pid => $pid, console => $console, keyboard => $keyboard, text => '' }, $class;
    await "the monitor of guest $vmid", sub { $all[-1]->text; -S "$files.qmp" };
    return $all[-1];
}

sub ask ($self, @command) { PVE::QemuServer::Monitor::mon_cmd($self->{vmid}, @command) }

sub text ($self) {
    my $count;
    1 while $count = sysread($self->{console}, $self->{text}, 4096, length $self->{text});
    die "guest $self->{vmid} broke:\n$self->{text}\n" if defined $count || $self->{text} =~ /GUEST BROKEN/;
    return $self->{text};
}

sub rounds ($self) { scalar(() = $self->text =~ /GUEST ROUND \d+ SIZE \d+\s/g) }

# Waits until the guest has written, flushed and compared twice more. Returns its disk's size.
sub work ($self) {
    my $goal = $self->rounds + 2;
    await "guest $self->{vmid} to work", sub { $self->rounds >= $goal };
    return ($self->text =~ /SIZE (\d+)\s/g)[-1];
}

sub end ($self) {
    my $pid = delete $self->{pid} or return;
    kill KILL => $pid;
    waitpid $pid, 0;
    return;
}

1;
