package Site;

# A Proxmox cluster of three nodes, as far as the plugin sees one, with the storage `tank`. The environment says where:
#   CLUSTER_FOLDER   what the command `storage` in PATH gets as --data
#   SOCKETS          the folder with this machine's api.sock and nbd.sock
#   OTHER_SOCKETS    those of a gateway whose host is called pve2; without it, all nodes use the same gateway
#   NAMESPACE        an empty namespace of the pool `volumes`; without it, the pool itself

use v5.36;

use Exporter 'import';
use File::Temp 'tempdir';
use POSIX 'uname';
use Test::More;
use Time::HiRes 'sleep';

use PVE::Storage;
use PVE::Storage::Custom::Storage::Api;

our @EXPORT =
    qw($cfg $here $work api attached await command fill full_name guest holds on random_file refused while_running);

# Proxmox's daemons run with -T, and set their own PATH.
($ENV{$_}) = $ENV{$_} =~ /(.*)/s for keys %ENV;

our $here = lc((uname)[1] =~ s/\..*//r);
our $work = tempdir(CLEANUP => 1);
our $is_quorate = 1;
our $node = $here;
my %guests;

my %entry = (
    'gateway-sockets' => $ENV{SOCKETS},
    'cluster-folder' => $ENV{CLUSTER_FOLDER},
    'map-transport' => 'fuse',
    'trash-days' => 0,
    $ENV{NAMESPACE} ? (namespace => $ENV{NAMESPACE}) : (),
);
our $cfg = { ids => { tank => \%entry } };
if (PVE::Storage::Plugin->can('parse_config')) {
    my $text = join '', "storage: tank\n", map { "\t$_ $entry{$_}\n" } sort keys %entry;
    $cfg = PVE::Storage::Plugin->parse_config('storage.cfg', $text);
    delete $cfg->{ids}{local};
}

{
    no warnings qw(once redefine);
    *PVE::INotify::nodename = sub { $node };
    *PVE::Storage::config = sub { $cfg };
    *PVE::Storage::get_max_protected_backups = sub { -1 };    # would ask for the caller's rights
    *PVE::Cluster::cfs_update = sub { };
    *PVE::Cluster::get_nodelist = sub { [$here, 'pve2', 'pve3'] };
    *PVE::Cluster::get_vmlist = sub { +{ ids => \%guests } };
    *PVE::Cluster::check_cfs_quorum = sub { $is_quorate or die "no quorum\n" };
    *PVE::Cluster::cfs_lock_storage = sub ($, $, $code) { my $result = eval { $code->() }; $result };
    *PVE::Cluster::get_config = sub ($path) { (map { $_->{path} eq $path ? $_->{config} : () } values %guests)[0] };
}

# Puts a guest's configuration on a node.
sub guest ($vmid, $on, $config, $type = 'qemu') {
    my $path = "nodes/$on/" . ($type eq 'lxc' ? 'lxc' : 'qemu-server') . "/$vmid.conf";
    $guests{$vmid} = { node => $on, type => $type, path => $path, config => $config };
}

# Runs code as another node would.
sub on ($other, $code) {
    local $node = $other;
    local $cfg->{ids}{tank}{'gateway-sockets'} = ($other eq 'pve2' && $ENV{OTHER_SOCKETS}) || $ENV{SOCKETS};
    return $code->();
}

# Runs code while Proxmox says that a machine with this disk runs on this node.
sub while_running ($vmid, $volid, $code) {
    require PVE::QemuServer::Helpers;
    require PVE::QemuServer::Monitor;
    my $device = { inserted => { 'node-name' => 'disk', file => scalar PVE::Storage::path($cfg, $volid) } };
    no warnings qw(once redefine);
    local *PVE::QemuServer::Helpers::vm_running_locally = sub ($id) { $id == $vmid };
    local *PVE::QemuServer::Monitor::mon_cmd = sub { [$device] };
    return $code->();
}

sub api () { PVE::Storage::Custom::Storage::Api->new("$ENV{SOCKETS}/api.sock") }

sub full_name ($volid) { join '/', 'volumes', $ENV{NAMESPACE} || (), $volid =~ s{.*[:/]}{}r }

sub attached ($volid, $list = 'attachments') {
    return join ' ', sort map { $_->{node} } api()->get('attachments/list', volume => full_name($volid))->{$list}->@*;
}

# Returns the program's output, and dies if it fails.
sub command (@words) {
    open(my $output, '-|', @words) or die "cannot run $words[0]: $!\n";
    my ($text) = join('', <$output>) =~ /(.*)/s;
    close $output or die "@words: status $?\n$text";
    return $text;
}

sub random_file ($bytes) {
    state $count = 0;
    my $file = "$work/random" . $count++;
    command('dd', 'if=/dev/urandom', "of=$file", "bs=$bytes", 'count=1', 'iflag=fullblock', 'status=none');
    return $file;
}

sub fill ($volid, $file) {
    return command(qw(qemu-img convert -n -f raw -O raw), $file, scalar PVE::Storage::path($cfg, $volid));
}

sub holds ($volid, $file, $name, $snapshot = undef) {
    my $path = PVE::Storage::path($cfg, $volid, $snapshot);
    return ok(eval { command(qw(qemu-img compare -f raw -F raw), $file, $path) }, $name) || diag $@;
}

sub refused ($code, $reason, $name) { like(eval { $code->(); 'it succeeded' } // $@, $reason, $name) }

sub await ($what, $condition) {
    my $end = time + 300;
    time < $end ? sleep 0.1 : die "waited in vain for $what\n" until $condition->();
    return;
}

1;
