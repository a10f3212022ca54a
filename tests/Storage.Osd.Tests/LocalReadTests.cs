using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>A client reads from the copy on its own host, and never sees older bytes than at the primary.</summary>
public sealed class LocalReadTests
{
    private const string Name = "object";
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);

    private OsdCluster _cluster = null!;
    private ObjectClient _near = null!;
    private int _local;

    [Fact]
    public void A_client_reads_its_own_writes_from_the_copy_on_its_host()
    {
        Start();
        long before = LocalReads;

        for (byte value = 2; value < 22; value++)
        {
            Write(_near, value);
            Assert.Equal([value], Read());
        }

        Assert.Equal(20, LocalReads - before);
    }

    [Fact]
    public void A_write_of_another_client_is_seen_at_once()
    {
        Start();

        for (byte value = 2; value < 12; value++)
        {
            Write(_cluster.Client, value);
            Assert.Equal([value], Read());
            _cluster.RunFor(0.2);
        }

        _cluster.RunFor(2);
        long before = LocalReads;
        Assert.Equal([11], Read());
        Assert.Equal(1, LocalReads - before);
    }

    [Fact]
    public void A_copy_that_is_cut_off_with_its_client_stops_answering_before_the_others_go_on()
    {
        Start();
        string[] others = [.. Enumerable.Range(0, 3).Where(osd => osd != _local).Select(osd => $"host{osd}")];
        string monitor = _cluster.Monitor.Address.Host;
        _cluster.Network.Partition([$"host{_local}", "client8"], [.. others, monitor]);
        _cluster.Monitor.MarkDown(new OsdId(_local));

        Write(_cluster.Client, 2);
        Task<byte[]?> read = _cluster.Loop.Invoke(() => OsdCluster.ReadAsync(_near, Name));
        _cluster.RunFor(1);
        Assert.False(read.IsCompleted, "the copy that was cut off has answered");

        _cluster.Network.HealAll();
        Assert.Equal([2], _cluster.Loop.Run(() => read, s_patience)!);
    }

    [Fact]
    public void A_silent_copy_costs_one_read_less_than_a_second_and_the_next_ones_nothing()
    {
        Start();
        _cluster.Network.Partition("client8", $"host{_local}");

        Assert.InRange(TimeOfRead(), TimeSpan.FromMilliseconds(40), TimeSpan.FromSeconds(1));
        Assert.InRange(TimeOfRead(), TimeSpan.Zero, TimeSpan.FromMilliseconds(30));
    }

    [Fact]
    public void The_setting_sends_all_reads_to_the_primary()
    {
        Start();
        _cluster.Monitor.ChangeNow(increment => increment.Configuration["global/client_local_reads"] = "off");
        ReadForSomeSeconds();
        long before = Offered;

        ReadForSomeSeconds();

        Assert.Equal(before, Offered);
    }

    [Fact]
    public void No_copy_is_asked_before_the_upgrade_is_finished()
    {
        Start(FormatLevel.LocalReads - 1);

        Assert.Equal(0, Offered);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_copy_that_a_scrub_has_blamed_is_not_read(bool isPrimary)
    {
        Start();
        byte[] content = [.. Enumerable.Range(0, 9000).Select(i => (byte)i)];
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, content));
        _cluster.RunFor(2);
        ScrubTests.Harm(
            _cluster,
            isPrimary ? _cluster.Primary(_cluster.Group) : _local,
            Name,
            ScrubTests.Damage.ChangedData
        );
        Assert.NotEqual(content, isPrimary ? _cluster.Read(Name) : Read());

        ScrubTests.Scrub(_cluster, deep: true);
        Assert.Equal(content, Read());
        Assert.Equal(content, _cluster.Read(Name));
    }

    private long LocalReads => _cluster.Reached(_local, RarePath.DirectRead);

    private long Offered => LocalReads + _cluster.Reached(_local, RarePath.DirectReadRefused);

    private void Start(byte level = FormatLevel.Newest)
    {
        _cluster = new OsdCluster(3, configure: options => options with { ScrubAutoRepair = false }, level: level);
        _cluster.WaitClean();
        _local = _cluster.Monitor.Map.Locate(_cluster.Group).Acting[2].Value;
        _near = _cluster.NewClient(8, location: $"host{_local}");
        Write(_near, 1);
        ReadForSomeSeconds();
    }

    // The copy asks for its share of the lease when it is first offered a read.
    private void ReadForSomeSeconds()
    {
        for (int i = 0; i < 5; i++)
        {
            Assert.Equal([1], Read());
            _cluster.RunFor(1);
        }
    }

    private void Write(ObjectClient client, byte value) =>
        Assert.Equal(ResultCode.Ok, _cluster.Loop.Run(() => OsdCluster.WriteAsync(client, Name, [value]), s_patience));

    private byte[] Read() => _cluster.Loop.Run(() => OsdCluster.ReadAsync(_near, Name), s_patience)!;

    private TimeSpan TimeOfRead()
    {
        TimeSpan began = _cluster.Loop.Now;
        Assert.Equal([1], Read());
        return _cluster.Loop.Now - began;
    }
}
