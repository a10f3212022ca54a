package PVE::Storage::Custom::Storage::Api;

# The JSON routes of a gateway's API, on its Unix socket. A call starts no process and sets no alarm, because Proxmox's
# daemons use alarms themselves.

use v5.36;

use Errno qw(EAGAIN EINTR);
use Exporter 'import';
use IO::Handle;
use IO::Select;
use Socket qw(AF_UNIX MSG_NOSIGNAL SOCK_STREAM pack_sockaddr_un);
use Time::HiRes qw(CLOCK_MONOTONIC clock_gettime sleep);

our @EXPORT_OK = qw(unless_refused);

# Seconds. Proxmox aborts what holds its cluster lock for 60.
use constant { DEFAULT_LIMIT => 45, PAUSE => 0.2 };
use constant LONGEST_ANSWER => 16 << 20;

my $json = (eval { require JSON::XS; 'JSON::XS' } // do { require JSON::PP; 'JSON::PP' })->new->utf8;
my %is_passing = map { $_ => 1 } qw(UNREACHABLE UNAVAILABLE BUSY CONFLICT);

my sub now () { clock_gettime(CLOCK_MONOTONIC) }

# Errors are lines of text, which is all that Proxmox hands on. They end with the API's code, UNREACHABLE or TIMEOUT.
my sub fail ($code, $message) { die "$message ($code)\n" }

my sub code_of ($error) { $error =~ /\(([A-Z_]+)\)\n\z/ ? $1 : '' }

# Returns what the call returns, or undef if it fails with this code.
sub unless_refused ($code, $call) {
    my $result;
    return $result if eval { $result = $call->(); 1 };
    die $@ if code_of($@) ne $code;
    return undef;
}

my sub escape ($text) {
    utf8::encode($text);
    return $text =~ s/([^A-Za-z0-9._-])/sprintf('%%%02X', ord $1)/ger;
}

# All calls of one object share its time limit. They are repeated while the gateway is away, unless `once` is set.
sub new ($class, $path, %options) {
    my $limit = $options{limit} || DEFAULT_LIMIT;
    return bless { path => $path, limit => $limit, end => now() + $limit, once => $options{once} }, $class;
}

sub get ($self, $route, %fields) {
    my $query = join '&', map { "$_=" . escape($fields{$_}) } sort keys %fields;
    return $self->_call("GET /v1/$route?$query", '');
}

sub post ($self, $route, %fields) {
    return $self->_call("POST /v1/$route", $json->encode(\%fields));
}

sub pages ($self, $route, %fields) {
    my @pages = $self->get($route, %fields, page_size => 1000);
    while (my $token = $pages[-1]{nextPageToken}) {
        push @pages, $self->get($route, %fields, page_size => 1000, page_token => $token);
    }
    return @pages;
}

sub decode ($text) { $json->decode($text) }

sub open_socket ($self) {
    socket(my $socket, AF_UNIX, SOCK_STREAM, 0) or die "cannot make a socket: $!\n";
    $socket->blocking(0);
    connect($socket, pack_sockaddr_un($self->{path}))
        or fail(UNREACHABLE => "no gateway answers at $self->{path} ($!): start storage-nbd.service, or "
            . "storage-pve-gateway.service if this host is no node of the storage cluster");
    return $socket;
}

sub _call ($self, $line, $body) {
    # With HTTP/1.0 the answer is not in chunks, and ends with the connection.
    my $request = "$line HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n"
        . 'Content-Length: ' . length($body) . "\r\n\r\n$body";
    while (1) {
        my $answer = eval { $self->_parse($self->_exchange($request)) };
        return $answer if $answer;
        my $error = $@;
        die $error if !$is_passing{ code_of($error) } || $self->{once} || now() + 2 * PAUSE > $self->{end};
        sleep PAUSE;
    }
}

sub _exchange ($self, $request) {
    my $socket = $self->open_socket;
    my $select = IO::Select->new($socket);
    my $answer = '';
    while (length $answer <= LONGEST_ANSWER) {
        my $left = $self->{end} - now();
        fail(TIMEOUT => "the gateway at $self->{path} has not answered in $self->{limit} s: see 'storage status'")
            if $left <= 0;
        my $count;
        if (length $request) {
            next if !$select->can_write($left);
            $count = send($socket, $request, MSG_NOSIGNAL);
            substr($request, 0, $count // 0, '');
        } else {
            next if !$select->can_read($left);
            $count = sysread($socket, $answer, 1 << 16, length $answer);
            return $answer if defined $count && $count == 0;
        }
        fail(UNREACHABLE => "the connection to the gateway at $self->{path} broke: $!")
            if !defined $count && $! != EAGAIN && $! != EINTR;
    }
    die "the answer from $self->{path} is too long\n";
}

sub _parse ($self, $text) {
    # The match also clears the taint: only root and the gateway's user can listen there.
    my ($status, $head, $body) = $text =~ m{\AHTTP/1\.[01] (\d{3})(.*?)\r\n\r\n(.*)\z}s;
    my $answer = eval { decode($body // '') };
    fail(UNREACHABLE => "the gateway at $self->{path} gave no whole answer" . ($status ? " (status $status)" : ''))
        if ref $answer ne 'HASH';
    for my $warning ($head =~ /^storage-warning: *([^\r\n]*)/gim) {
        warn $warning =~ s/%([0-9A-F]{2})/chr hex $1/geir, "\n";
    }
    fail($answer->{details}[0]{reason} // 'INTERNAL', $answer->{message} // "status $status") if $status != 200;
    return $answer;
}

1;
