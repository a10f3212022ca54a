package PVE::Storage::Custom::Storage::Store;

# One entry of storage.cfg: where its volumes are, and how this host reaches them.

use v5.36;

use PVE::Tools;

use PVE::Storage::Custom::Storage::Api;
use PVE::Storage::Custom::Storage::Names;

use constant DEFAULTS =>
    { pool => 'volumes', 'gateway-sockets' => '/var/lib/storage', 'map-transport' => 'nbd', 'trash-days' => 7 };

# A folder's path goes into URIs and QEMU's lists of options as it is.
use constant FOLDER => '(?:/[A-Za-z0-9._-]+)+';

sub new ($class, $id, $config) { bless { id => $id, config => $config }, $class }

sub id ($self) { $self->{id} }

sub option ($self, $key) { $self->{config}{$key} // DEFAULTS->{$key} }

sub api ($self, %options) {
    return PVE::Storage::Custom::Storage::Api->new($self->_folder('gateway-sockets') . '/api.sock', %options);
}

sub nbd_socket ($self) { $self->_folder('gateway-sockets') . '/nbd.sock' }

# To be called when the API has answered: a gateway that starts opens this socket first.
sub expect_nbd_socket ($self) {
    my $socket = $self->nbd_socket;
    die "the gateway has no NBD socket: start it with --socket $socket\n" if !-S $socket;
    return;
}

# The fields by which a request names the pool and the namespace.
sub place ($self) {
    return map { $_ => PVE::Storage::Custom::Storage::Names::checked($_, $self->option($_)) }
        grep { defined $self->option($_) } qw(pool namespace);
}

# The name of a volume or snapshot in the cluster.
sub full_name ($self, $volname, $snapshot = undef) {
    my %place = $self->place;
    my $name = PVE::Storage::Custom::Storage::Names::parse($volname)->{name};
    $name .= '@' . PVE::Storage::Custom::Storage::Names::checked(snapshot => $snapshot) if length $snapshot;
    return join '/', $place{pool}, $place{namespace} // (), $name;
}

# Runs `storage volume …`, for what the API cannot do on this host. The options are those of run_command.
sub volume_command ($self, $arguments, %options) {
    my @data = defined $self->option('cluster-folder') ? ('--data', $self->_folder('cluster-folder')) : ();
    my @complaints;
    eval {
        PVE::Tools::run_command(
            ['storage', 'volume', @$arguments, @data],
            errfunc => sub ($line) { push @complaints, $line },
            %options,
        );
        1;
    } or die join("\n", @complaints, $@);
    warn "$_\n" for @complaints;
    return;
}

sub _folder ($self, $key) {
    my ($path) = $self->option($key) =~ /\A(${\FOLDER})\z/
        or die "$key of storage '$self->{id}' must be an absolute path of letters, digits and '._-'\n";
    return $path;
}

1;
