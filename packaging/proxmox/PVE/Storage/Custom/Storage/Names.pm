package PVE::Storage::Custom::Storage::Names;

# Proxmox's names of volumes: vm-ID-…, base-ID-… for a template's disk, and base-ID-…/vm-ID-… for a linked clone.
# In the cluster a volume has the last part as its name.

use v5.36;

# The snapshot of a template's disk from which linked clones begin. Proxmox's own snapshots begin with a letter.
use constant BASE_SNAPSHOT => '__base__';

my $REST = qr/[A-Za-z0-9._-]{1,100}/;

# Returns { name, vmid, is_base, base, base_vmid }, without taint; undef if Proxmox would not make this name.
sub try_parse ($volname) {
    my ($base, $base_vmid, $name, $kind, $vmid) = $volname =~ m{\A(?:(base-(\d+)-$REST)/)?((vm|base)-(\d+)-$REST)\z}a
        or return undef;
    return { name => $name, vmid => $vmid, is_base => $kind eq 'base', base => $base, base_vmid => $base_vmid };
}

sub parse ($volname) {
    return try_parse($volname)
        // die "'$volname' is no name of a disk: use vm-ID-NAME, with up to 100 letters, digits and '._-' as NAME\n";
}

sub volname ($name, $base) { $base ? "$base/$name" : $name }

# A name that goes into QEMU's options or a command line, without taint.
sub checked ($what, $text) {
    my ($checked) = $text =~ /\A([A-Za-z0-9_][A-Za-z0-9._-]*)\z/
        or die "'$text' is no name of a $what: use letters, digits and '._-'\n";
    return $checked;
}

# Whether the volume holds only what Proxmox makes anew when it needs it.
sub is_temporary ($name) { $name =~ /\Avm-\d+-(?:cloudinit|fleece-\d+|state-.+|import-[0-9a-f]{8}-[0-9a-f]+)\z/ }

1;
