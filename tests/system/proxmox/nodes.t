# Which node gets a disk, in Proxmox's sequences of calls. Site.pm says what this needs.

use v5.36;

use IPC::Open2;
use Test::More;

use Site;

my $disk = PVE::Storage::vdisk_alloc($cfg, 'tank', 200, 'raw', undef, 1024);
my $config = "scsi0: $disk,size=1M\n";

my sub activate ($node, @snapshot) { on $node, sub { PVE::Storage::activate_volumes($cfg, [$disk], @snapshot) } }

my sub deactivate ($node) { on $node, sub { PVE::Storage::deactivate_volumes($cfg, [$disk]) } }

# A program of this machine that has the disk open, and fails as soon as it has lost it.
my ($writer, $answers, $orders);
my sub start_writer () {
    $writer = open2($answers, $orders, qw(qemu-io -f raw), scalar PVE::Storage::path($cfg, $disk));
    return;
}

my sub writes ($pattern) {
    print $orders "write -P $pattern 0 4k\n";
    while (my $line = <$answers>) {
        return $line =~ /wrote/ if $line =~ /wrote|failed/;
    }
    return 0;
}

my sub kill_writer () {
    kill KILL => $writer;
    waitpid $writer, 0;
}

subtest 'a stopped guest' => sub {
    guest(200, $here, $config);
    activate($here) for 1, 2;
    is attached($disk), $here, 'activation attaches';
    {
        local $Site::is_quorate = 0;
        refused sub { activate('pve3') }, qr/no quorum/, 'a minority detaches nobody';
    }
    activate('pve3');
    is attached($disk), '', 'a read on another node leaves no attachment';
    activate($here);
    guest(200, 'pve2', $config);
    activate('pve2');
    is attached($disk), 'pve2', 'it migrates without a deactivation';
    is attached($disk, 'fenced'), '', 'and nobody is fenced';
    deactivate('pve2') for 1, 2;
    is attached($disk), '', 'deactivation detaches';
};

subtest 'a running guest' => sub {
    guest(200, $here, "$config\n[old]\nlock: migrate\n");
    activate($here);
    start_writer();
    ok writes(1), 'it writes';
    PVE::Storage::volume_snapshot($cfg, $disk, 'one');
    refused sub { activate('pve2') }, qr/in use on node \Q$here\E by guest 200/, 'another node cannot have its disk';
    refused sub { on 'pve2', sub { PVE::Storage::vdisk_free($cfg, $disk) } }, qr/in use/, 'nor remove it';
    activate('pve2', 'one');
    deactivate('pve2');

    guest(201, 'pve2', $config);
    refused sub { activate('pve2') }, qr/by guest 200/, 'nor can a second guest with the same disk';
    guest(201, 'pve2', '');

    # This node has the list of guests from before the end of a migration.
    guest(200, 'pve2', $config);
    my $old_list = { ids => { 200 => { PVE::Cluster::get_vmlist()->{ids}{200}->%* } } };
    guest(200, $here, $config);
    {
        no warnings 'redefine';
        local *PVE::Cluster::get_vmlist = sub { $old_list };
        refused sub { activate('pve2') }, qr/in use/, 'nor the node that the guest has just left';
    }
    is attached($disk), $here, 'the attachment stays';
    ok writes(2), 'and the guest goes on';
};

subtest 'a live migration that is given up' => sub {
    guest(200, $here, "lock: migrate\n$config");
    activate('pve3');
    activate('pve2');
    activate($here);
    is attached($disk), join(' ', sort $here, 'pve2'), 'source and target have the disk';
    deactivate('pve2');
    ok writes(3), 'the source goes on';
};

subtest 'recovery on another node' => sub {
    # The guest that has the disk is not the one in its name.
    guest(200, $here, '');
    guest(201, 'pve2', "virtio0: file=$disk\n");
    {
        local $Site::is_quorate = 0;
        refused sub { activate('pve2') }, qr/no quorum/, 'a minority fences nobody';
    }
    refused sub { activate('pve3') }, qr/no guest of this node/, 'nor does a bystander';
    ok writes(4), 'so the old node still writes';
    local $SIG{__WARN__} = sub ($text) { like $text, qr/fencing that node/, "the task's log tells" };
    activate('pve2');
    is attached($disk) . '/' . attached($disk, 'fenced'), "pve2/$here", 'the old node is fenced';
    ok !writes(5), 'and cannot write';
    kill_writer();

    guest(201, $here, $config);
    deactivate('pve2');
    {
        local $Site::is_quorate = 0;
        refused sub { activate($here) }, qr/no quorum/, 'an old view of the guests lifts no fence';
    }
    refused sub { while_running 201, $disk, sub { activate($here) } }, qr/guest 201 still runs/,
        'nor is the machine that was fenced let in again';
    activate($here);
    ok eval { command(qw(qemu-io -f raw -c), 'read -P 4 0 4k', scalar PVE::Storage::path($cfg, $disk)) },
        'the guest comes back, to its last write';
};

subtest 'a guest that is killed' => sub {
    start_writer();
    ok writes(6), 'it writes';
    kill_writer();

    # To the gateway, an idle guest that has not connected since a restart looks the same.
    for my $call (sub { deactivate($here) }, sub { PVE::Storage::vdisk_free($cfg, $disk) }) {
        refused sub { while_running 201, $disk, $call }, qr/in use by guest 201|deactivation failed/, 'it stays';
    }
    deactivate($here);
    is attached($disk), '', 'it is detached';
};

subtest 'a machine outside of Proxmox' => sub {
    api()->post('attachments/attach', volume => full_name($disk), node => 'stranger');
    refused sub { activate($here) }, qr/no node of this Proxmox cluster/, 'keeps its attachment';
    api()->post('attachments/detach', volume => full_name($disk), node => 'stranger', force => \1);
    activate($here);
    on 'pve2', sub { PVE::Storage::vdisk_free($cfg, $disk) };
    is_deeply PVE::Storage::vdisk_list($cfg, 'tank', 200)->{tank}, [], 'any node removes a disk that nobody has open';
};

done_testing;
