package PVE::Storage::Custom::Storage::Volumes;

# The volumes of one storage, from their creation to their removal. Arguments are Proxmox's names.

use v5.36;

use Time::HiRes ();
use Time::Local 'timegm_modern';

use PVE::Storage::Custom::Storage::Api 'unless_refused';
use PVE::Storage::Custom::Storage::Attachments;
use PVE::Storage::Custom::Storage::Guests;
use PVE::Storage::Custom::Storage::Maps;
use PVE::Storage::Custom::Storage::Names;

use constant BASE_SNAPSHOT => PVE::Storage::Custom::Storage::Names::BASE_SNAPSHOT;
use constant { SECTOR => 512, PURGE_LIMIT => 20 };

# With a note that no other request has, a repeat after a lost answer succeeds, and a name that is taken does not.
my sub origin () {
    my $origin = join ' ', PVE::Storage::Custom::Storage::Guests::this_node(), $$, Time::HiRes::time();
    return (metadata => { 'proxmox.origin' => $origin });
}

# QEMU mirrors only between disks of equal size, so sizes are rounded no further. As text, they keep all digits.
my sub in_sectors ($bytes) { sprintf '%.0f', SECTOR * int(($bytes + SECTOR - 1) / SECTOR) }

sub unix_time ($text) {
    my ($year, $month, @rest) = $text =~ /\A(\d+)-(\d+)-(\d+)T(\d+):(\d+):(\d+)/ or return undef;
    return timegm_modern(reverse(@rest), $month - 1, $year);
}

# The options are those of the API's client.
sub new ($class, $store, %options) { bless { store => $store, api => $store->api(%options) }, $class }

sub get ($self, $volname, $snapshot = undef) {
    return $self->{api}->get('volumes/get', volume => $self->{store}->full_name($volname, $snapshot));
}

# Proxmox renames and clones volumes, after which no gateway would find their passphrases.
sub get_plain ($self, $volname, $snapshot) {
    my $volume = $self->get($volname, $snapshot);
    die "volume $volume->{fullName} is encrypted, which this storage does not support: encrypt inside the guest\n"
        if $volume->{encrypted};
    return $volume;
}

sub find ($self, $volname, $snapshot = undef) {
    return unless_refused(NOT_FOUND => sub { $self->get($volname, $snapshot) });
}

# The API's descriptions of the disks of one guest or of all, each with its `volname`, `vmid` and `base`.
sub list ($self, $vmid = undef) {
    my @pages = map {
        $self->{api}->pages('volumes/list', $self->{store}->place, name_prefix => $_, find_parents => 'true')
    } map { defined $vmid ? "$_-$vmid-" : "$_-" } qw(base vm);
    warn "$_\n" for map { ($_->{damaged} // [])->@* } @pages;

    my @disks;
    for my $volume (map { ($_->{volumes} // [])->@* } @pages) {
        my $disk = PVE::Storage::Custom::Storage::Names::try_parse($volume->{name}) or next;
        my $base = $self->base_of($volume);
        my $volname = PVE::Storage::Custom::Storage::Names::volname($disk->{name}, $base);
        push @disks, { %$volume, volname => $volname, vmid => $disk->{vmid}, base => $base };
    }
    return @disks;
}

# The template's disk that a volume is a linked clone of; undef if there is none in this storage.
sub base_of ($self, $volume) {
    return undef if $volume->{parentRemoved};
    my $place = $volume->{fullName} =~ s{[^/]*\z}{}r;
    my ($base) = ($volume->{parent} // '') =~ m{\A\Q$place\E(base-[^/]*)\@${\BASE_SNAPSHOT}\z};
    return $base && PVE::Storage::Custom::Storage::Names::try_parse($base) ? $base : undef;
}

# Total, available and used bytes. A namespace's limit counts the sizes of volumes, so under one these do too.
sub space ($self) {
    my $room = $self->{api}->get('volumes/capacity', $self->{store}->place);
    my ($available, $left) = ($room->{availableBytes} // 0, $room->{sizeLeft});
    my $used = defined $left ? $room->{sizeUsed} : $room->{storedBytes} // $room->{sizeUsed};
    $available = $left if defined $left && $left < $available;
    return ($used + $available, $available, $used);
}

# Undef if counting outlasts the time limit.
sub used_bytes ($self, $volname) {
    my $name = $self->{store}->full_name($volname);
    return unless_refused(TIMEOUT => sub { $self->{api}->get('volumes/usage', volumes => $name)->{data} // 0 });
}

sub create ($self, $name, $bytes) {
    $self->{api}
        ->post('volumes/create', volume => $self->{store}->full_name($name), size => in_sectors($bytes), origin());
    return;
}

sub clone ($self, $volname, $snapshot, $name) {
    my $store = $self->{store};
    my $source = $store->full_name($volname, $snapshot);
    $self->{api}->post('volumes/clone', snapshot => $source, volume => $store->full_name($name), origin());
    return;
}

sub grow ($self, $volname, $bytes) {
    return $self->{api}
        ->post('volumes/resize', volume => $self->{store}->full_name($volname), size => in_sectors($bytes));
}

sub reconnect ($self, $volname) {
    $self->{api}->post('volumes/reconnect', volume => $self->{store}->full_name($volname));
    return;
}

# Lets this node use a volume or snapshot, and describes it. Snapshots are open to all nodes.
sub claim ($self, $volname, $snapshot) {
    my $volume = $self->get_plain($volname, $snapshot);
    return $volume if $snapshot;
    $self->_attachments($volname)->claim;
    $self->_forget_lost_cache($volume);
    return $volume;
}

sub release ($self, $volname, $snapshot) {
    my $volume = $self->find($volname, $snapshot) or return;
    PVE::Storage::Custom::Storage::Maps::remove($self->{store}, $volume);
    return if $snapshot;
    PVE::Storage::Custom::Storage::Maps::remove_idle_snapshots($self->{store}, $volume);
    $self->_attachments($volname)->release;
    return;
}

sub move_to ($self, $volname, $name) {
    $self->_stop_using($self->get($volname));
    $self->{api}->post('volumes/rename', volume => $self->{store}->full_name($volname), new_name => $name);
    return;
}

# The renaming comes last, so that a disk with a template's name always has its snapshot.
sub make_base ($self, $volname, $name) {
    $self->_stop_using($self->get($volname));
    $self->remove_snapshot($volname, BASE_SNAPSHOT);    # left by an attempt that was cut off
    $self->take_snapshot($volname, BASE_SNAPSHOT);
    $self->move_to($volname, $name);
    $self->_attachments($name)->forget_fences;
    return;
}

sub remove ($self, $volname) {
    my $volume = $self->find($volname) or return;
    my ($api, $id) = ($self->{api}, "id:$volume->{uuid}");
    if ($volume->{state} =~ /\A(?:removing|importing|creating)\z/) {
        $api->post('volumes/remove', volume => $volume->{fullName}, now => \1, with_snapshots => \1);
        return;
    }

    # Only the old name would go, and the data would stay where Proxmox does not list it.
    die "volume $volume->{fullName} was moved to ${\($volume->{movedTo} // 'another place')}: remove both names with "
        . "'storage volume rm'\n"
        if $volume->{state} eq 'moved';
    die "volume $volume->{fullName} is protected: take its protection off first\n"
        if $self->note($volname, 'protected');
    $self->_stop_using($volume);
    my $is_temporary = PVE::Storage::Custom::Storage::Names::is_temporary($volume->{name});
    my $days = $is_temporary ? 0 : $self->{store}->option('trash-days');
    $api->post('volumes/remove', volume => $id, with_snapshots => \1, keep_seconds => $days * 86400);
    return if $days > 0;

    # Proxmox holds its lock meanwhile, which a large volume would outlast.
    unless_refused(TIMEOUT => sub { $self->{store}->api(limit => PURGE_LIMIT)->post('trash/purge', volume => $id) })
        or warn "volume $volume->{fullName} is removed; 'storage volume trash purge' frees the rest of its space\n";
    return;
}

sub take_snapshot ($self, $volname, $snapshot) {
    my $name = $self->{store}->full_name($volname, $snapshot);

    # The API would answer with the old snapshot, which has other data.
    die "snapshot $name exists: choose another name, or run 'storage volume snapshot rm $name'\n"
        if grep { $_->{name} eq $snapshot } ($self->get($volname)->{snapshots} // [])->@*;
    $self->{api}->post('snapshots/create', snapshot => $name);
    return;
}

sub remove_snapshot ($self, $volname, $snapshot) {
    my $name = $self->{store}->full_name($volname, $snapshot);
    if (my $volume = unless_refused(REMOVING => sub { $self->find($volname, $snapshot) })) {
        PVE::Storage::Custom::Storage::Maps::remove($self->{store}, $volume);
    }
    $self->{api}->post('snapshots/remove', snapshot => $name);
    return;
}

# The API would make a job of it, which a gateway with a client's identity may not.
sub roll_back ($self, $volname, $snapshot) {
    $self->_stop_using($self->get($volname));
    my $name = $self->{store}->full_name($volname, $snapshot);
    $self->{store}->volume_command(['snapshot', 'rollback', $name], outfunc => sub { });
    return;
}

sub note ($self, $volname, $key) {
    my @pages = $self->{api}->pages('metadata/list', volume => $self->{store}->full_name($volname));
    return (map { $_->{metadata}{"proxmox.$key"} // () } @pages)[0];
}

# An empty text removes the note.
sub set_note ($self, $volname, $key, $text) {
    my @change = length $text ? (set => { "proxmox.$key" => "$text" }) : (remove => ["proxmox.$key"]);
    $self->{api}->post('metadata/change', volume => $self->{store}->full_name($volname), @change);
    return;
}

sub _attachments ($self, $volname) { PVE::Storage::Custom::Storage::Attachments->new($self->{store}, $volname) }

# A gateway that dies with writes in its cache leaves the volume closed until somebody says that the guest has stopped.
sub _forget_lost_cache ($self, $volume) {
    my ($api, $name) = ($self->{api}, $volume->{fullName});
    return if !$api->get('volume-caches/get', volume => $name)->{unflushed};
    return if PVE::Storage::Custom::Storage::Maps::is_mapped($self->{store}, $volume);
    return if !$self->_attachments($volume->{name})->are_machines_stopped;

    # A gateway that is alive refuses this, and stores the writes.
    unless_refused(IN_USE => sub { $api->post('volume-caches/set', volume => $name, guest_stopped => \1) })
        and warn "volume $name may have lost writes that its guest had not flushed, as in a power cut\n";
    return;
}

sub _stop_using ($self, $volume) {
    PVE::Storage::Custom::Storage::Maps::remove_with_snapshots($self->{store}, $volume);
    $self->_attachments($volume->{name})->clear;
    return;
}

1;
