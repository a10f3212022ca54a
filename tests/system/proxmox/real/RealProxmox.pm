package RealProxmox;

# Loads Proxmox's own Perl from the source trees in $PROXMOX_TREES. What is compiled code there, or belongs to a tree
# that the plugin never meets, is left empty.

use v5.36;

my ($trees) = $ENV{PROXMOX_TREES} =~ /\A(.+)\z/;
unshift @INC, grep { -d } map { /\A(.+)\z/ } glob "$trees/*/src";

my %empty = (
    'PVE/IPCC.pm' => '',
    'PVE/Cluster/IPCConst.pm' => do {
        open(my $header, '<', "$trees/pve-cluster/src/pmxcfs/cfs-ipc-ops.h") or die "no pve-cluster in $trees: $!\n";
        my %numbers = map { /^#define (CFS_IPC_\w+) (\d+)/ } <$header>;
        'use Exporter "import"; our @EXPORT = qw(' . join(' ', keys %numbers) . ');'
            . join '', map { "use constant $_ => $numbers{$_};" } keys %numbers;
    },
);
my $is_elsewhere = qr{\A(?:Proxmox/|PVE/(?:RS|RADOS|APIClient|HA|Firewall|Network/SDN|pvecfg)\b)};

unshift @INC, sub ($, $file) {
    return if !exists $empty{$file} && $file !~ $is_elsewhere;
    my $package = $file =~ s{/}{::}gr =~ s/\.pm\z//r;
    my ($source) = ("package $package; " . ($empty{$file} // '') . '1;') =~ /(.*)/s;
    return \$source;
};

1;
