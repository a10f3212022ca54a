using System.Text;
using Storage.Nfs;
using Storage.Simulation.Shares;
using Xunit;
using static Storage.Shares.Tests.ShareWorld;

namespace Storage.Shares.Tests;

public sealed class Nfs3Tests
{
    private const int AttributeBytes = 84;

    private readonly ShareWorld _world = new();
    private uint _lastCall;

    [Theory]
    [InlineData("/", NfsStatus.Ok, false)]
    [InlineData("/team", NfsStatus.Ok, false)]
    [InlineData("/team/sub/", NfsStatus.Ok, true)]
    [InlineData("/sub", NfsStatus.Ok, true)]
    [InlineData("/team/../..", NfsStatus.Ok, false)]
    [InlineData("/other", NfsStatus.NoEntry, false)]
    [InlineData("/team/file", NfsStatus.NotDirectory, false)]
    public void AMountsPathMayBeginWithTheSharesName(string path, NfsStatus expected, bool isBelow) =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            byte[] below = await mount.MakeDirectoryAsync(null, "sub");
            await WriteAllAsync(mount, "file", Pattern(1));

            XdrReader reply = await MountAsync(path);

            Assert.Equal(expected, (NfsStatus)reply.ReadUInt32());
            Assert.Equal(isBelow, expected == NfsStatus.Ok && reply.ReadBytes().SequenceEqual(below));
        });

    // Linux shows them on one device until it has entered them, and diff takes equal numbers for one directory.
    [Fact]
    public void TheRootsOfTheShareAndOfItsSnapshotsHaveDifferentNumbers() =>
        _world.Run(async () =>
        {
            const int NumberAt = 52;
            await _world.Store.CreateSnapshotAsync(Name with { Snapshot = "a" });
            await _world.Store.CreateSnapshotAsync(Name with { Snapshot = "b" });
            Nfs4Mount mount = _world.Mount("client");
            byte[] snapshots = await mount.LookUpAsync(null, ".snapshots");
            byte[][] roots =
            [
                await RootAsync(),
                await mount.LookUpAsync(snapshots, "a"),
                await mount.LookUpAsync(snapshots, "b"),
            ];

            HashSet<ulong> numbers = [];
            foreach (byte[] root in roots)
            {
                XdrReader reply = await CallAsync(Nfs3Procedure.GetAttributes, to => to.WriteOpaque(root));
                Assert.Equal(0u, reply.ReadUInt32());
                reply.ReadFixed(NumberAt);
                Assert.True(numbers.Add(reply.ReadUInt64()));
            }
        });

    [Fact]
    public void ARepeatedRemovalSucceedsAgainAndANewOneDoesNot() =>
        _world.Run(async () =>
        {
            await WriteAllAsync(_world.Mount("client"), "f", Pattern(1));
            byte[] root = await RootAsync();

            Assert.Equal(0u, (await RemoveAsync()).ReadUInt32());
            _lastCall--;
            Assert.Equal(0u, (await RemoveAsync()).ReadUInt32());
            Assert.Equal(NfsStatus.NoEntry, (NfsStatus)(await RemoveAsync()).ReadUInt32());

            Task<XdrReader> RemoveAsync() =>
                CallAsync(Nfs3Procedure.Remove, to => to.WriteOpaque(root).WriteOpaque("f"u8));
        });

    [Fact]
    public void AWriteThatArrivesAgainDoesNotUndoANewerOne() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            MountedFile file = await mount.OpenAsync(null, "f");

            await WriteAsync(Pattern(2000));
            await WriteAsync(Pattern(2000, 2));
            _lastCall -= 2;
            await WriteAsync(Pattern(2000));

            Assert.Equal(Pattern(2000, 2), await ReadAllAsync(mount, file));

            async Task WriteAsync(byte[] data)
            {
                XdrReader reply = await CallAsync(Nfs3Procedure.Write, to =>
                    to.WriteOpaque(file.Handle).WriteHyper(0).Write(data.Length).Write(2).WriteOpaque(data)
                );
                Assert.Equal(0u, reply.ReadUInt32());
            }
        });

    [Fact]
    public void AnotherWriteUnderTheSameNumberRunsThoughOnlyItsLastByteDiffers() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            MountedFile file = await mount.OpenAsync(null, "f");
            byte[] second = [.. Pattern(7999), (byte)~Pattern(8000)[^1]];

            await WriteAsync(Pattern(8000));
            _lastCall--;
            await WriteAsync(second);

            Assert.Equal(second, await ReadAllAsync(mount, file));

            Task WriteAsync(byte[] data) =>
                CallAsync(Nfs3Procedure.Write, to =>
                    to.WriteOpaque(file.Handle).WriteHyper(0).Write(data.Length).Write(2).WriteOpaque(data)
                );
        });

    [Fact]
    public void AnotherUsersCallUnderTheSameNumberGetsItsOwnAnswer() =>
        _world.Run(async () =>
        {
            await WriteAllAsync(_world.Mount("client"), "f", Pattern(1));
            byte[] root = await RootAsync();

            Assert.Equal(0u, await RemoveAsync(user: 0));
            _lastCall--;
            Assert.Equal((uint)NfsStatus.NoEntry, await RemoveAsync(user: 1000));

            async Task<uint> RemoveAsync(uint user) =>
                (
                    await CallAsync(
                        100_003,
                        (uint)Nfs3Procedure.Remove,
                        to => to.WriteOpaque(root).WriteOpaque("f"u8),
                        user
                    )
                ).ReadUInt32();
        });

    [Fact]
    public void AWriteThatArrivesOnAnOldConnectionAfterItWasForgottenEndsThatConnection()
    {
        var world = new ShareWorld(memory: new StateMemory(mostBytes: 0, assuredBytes: 256 << 10));
        world.Run(async () =>
        {
            Nfs4Mount mount = world.Mount("client");
            MountedFile file = await mount.OpenAsync(null, "f");
            ShareTenure tenure = (await world.Gateway.ConnectAsync())!;
            NfsConnection old = tenure.Server.Connect(Trusted);
            NfsConnection ofOtherMachine = tenure.Server.Connect(Trusted with { Host = "other" });
            await world.WaitAsync(TimeSpan.FromSeconds(1));

            await world.CallAsync(Write(1), Trusted);
            await Task.WhenAll(Enumerable.Range(2, 600).Select(id => world.CallAsync(Write(id), Trusted)));

            Assert.Null(await TestGateway.TryCallAsync(tenure, old, Write(1)));
            Assert.Equal(Pattern(100, 601), await ReadAllAsync(mount, file));
            Assert.NotNull(await TestGateway.TryCallAsync(tenure, ofOtherMachine, Write(1)));
            Assert.Equal(Pattern(100, 1), await ReadAllAsync(mount, file));

            byte[] Write(int id)
            {
                using var call = new XdrWriter();
                Nfs4Request.WriteHeader(call, (uint)id, 100_003, version: 3, (uint)Nfs3Procedure.Write, user: 0);
                return call.WriteOpaque(file.Handle)
                    .WriteHyper(0)
                    .Write(100)
                    .Write(2)
                    .WriteOpaque(Pattern(100, id))
                    .ToArray();
            }
        });
    }

    [Fact]
    public void AListingInSmallPiecesHasEachNameOnceAcrossAFailover() =>
        _world.Run(async () =>
        {
            byte[] root = await RootAsync();
            List<byte[]> names =
            [
                .. Enumerable
                    .Range(1, 40)
                    .Select(i => (byte[])[0xFF, (byte)(i + 200), .. new string('n', i).Select(c => (byte)c)]),
            ];
            foreach (byte[] name in names)
            {
                XdrReader created = await CallAsync(Nfs3Procedure.Create, to =>
                    to.WriteOpaque(root).WriteOpaque(name).Write(1).WriteFixed(new byte[24])
                );
                Assert.Equal(0u, created.ReadUInt32());
            }

            var listed = new List<byte[]>();
            for ((ulong cookie, bool isAtEnd) = (0, false); !isAtEnd; )
            {
                XdrReader from = await CallAsync(Nfs3Procedure.ReadDirectory, to =>
                    to.WriteOpaque(root).WriteHyper(cookie).WriteHyper(0).Write(512)
                );
                Assert.Equal(0u, from.ReadUInt32());
                Assert.InRange(from.Bytes.Length - from.Position, 0, 512);
                _ = cookie == 0 ? _world.FailOver() : null;
                for (from.ReadFixed(4 + AttributeBytes + 8); from.ReadBoolean(); cookie = from.ReadUInt64())
                {
                    from.ReadUInt64();
                    listed.Add(from.ReadBytes());
                }

                isAtEnd = from.ReadBoolean();
            }

            Assert.Equal(
                [
                    [.. "."u8],
                    [.. ".."u8],
                    .. names,
                ],
                listed
            );
        });

    private async Task<byte[]> RootAsync()
    {
        XdrReader reply = await MountAsync("/");
        Assert.Equal(0u, reply.ReadUInt32());
        return reply.ReadBytes();
    }

    private Task<XdrReader> MountAsync(string path) =>
        CallAsync(100_005, 1, to => to.WriteOpaque(Encoding.UTF8.GetBytes(path)));

    private Task<XdrReader> CallAsync(Nfs3Procedure procedure, Action<XdrWriter> arguments) =>
        CallAsync(100_003, (uint)procedure, arguments);

    private async Task<XdrReader> CallAsync(uint program, uint procedure, Action<XdrWriter> arguments, uint user = 0)
    {
        using var call = new XdrWriter();
        arguments(Nfs4Request.WriteHeader(call, ++_lastCall, program, version: 3, procedure, user));
        var reply = new XdrReader(Rent(await _world.CallAsync(call.ToArray(), Trusted)));
        Assert.Equal([0, 0, 0, 1, .. new byte[16]], reply.ReadFixed(24).Span[4..].ToArray());
        return reply;
    }
}
