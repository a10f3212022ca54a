using Storage.Nfs;
using Storage.Simulation.Shares;
using Storage.Tests.Kit.Tools;
using Storage.Wire;
using Xunit;
using static Storage.Shares.Tests.ShareWorld;

namespace Storage.Shares.Tests;

/// <summary>Sends calls that have the right shape with wrong or extreme values, and such calls with changed bytes.
/// </summary>
public sealed class NfsFuzzTests
{
    // The arguments of each operation of NFS 4 and each procedure of NFS 3. A digit stands for itself, w for any word,
    // e for a small one, q for an offset, h for a handle, s for a state, n for a name, d for data, b for a set of
    // attributes, a for attributes with values, and t for those of NFS 3.
    private static readonly (int Code, string Shape)[] s_four =
    [
        (3, "w"),
        (4, "ws"),
        (5, "qw"),
        (6, "2na"),
        (6, "5dna"),
        (6, "ewwna"),
        (9, "b"),
        (10, ""),
        (11, "n"),
        (12, "eeqq1wswqn"),
        (12, "e0qq0sw"),
        (13, "eqqqn"),
        (14, "ewsqq"),
        (15, "n"),
        (16, ""),
        (17, "a"),
        (18, "weeqn1ea0n"),
        (18, "w30qn10a0n"),
        (18, "w30qn13qa0n"),
        (18, "weeqn04"),
        (18, "weeqn010"),
        (21, "swee"),
        (22, "h"),
        (22, "h"),
        (24, ""),
        (25, "sqw"),
        (26, "qqwwb"),
        (27, ""),
        (28, "n"),
        (29, "nn"),
        (31, ""),
        (32, ""),
        (33, "n"),
        (34, "sa"),
        (37, "a"),
        (38, "sqed"),
        (40, "w1e"),
        (42, "qnwe0"),
        (45, "s"),
        (52, "e"),
        (55, "2ss"),
        (57, "q"),
        (58, "e"),
        (59, "sqq"),
        (62, "sqq"),
        (69, "sqe"),
        (72, "n"),
        (73, "end"),
        (74, "qw"),
        (75, "n"),
        (60, "ss"),
        (99, ""),
    ];

    private static readonly string[] s_three =
    [
        "",
        "h",
        "hteww",
        "hn",
        "hw",
        "h",
        "hqw",
        "hqeed",
        "hnetq",
        "hnt",
        "hntd",
        "hnetww",
        "hn",
        "hn",
        "hnhn",
        "hhn",
        "hqqw",
        "hqqww",
        "h",
        "h",
        "h",
        "hqw",
        "h",
    ];

    private static readonly ulong[] s_extremes =
    [
        0,
        1,
        2,
        3,
        100,
        2047,
        2049,
        4095,
        4096,
        70_000,
        1 << 20,
        (4 << 20) - 1,
        int.MaxValue,
        1UL << 31,
        uint.MaxValue,
        (1UL << 50) - 1,
        1UL << 50,
        long.MaxValue,
        1UL << 63,
        ulong.MaxValue - 1,
        ulong.MaxValue,
    ];

    private static readonly string[] s_names =
    [
        "a",
        "b",
        "dir",
        "file",
        "s",
        "",
        ".",
        "..",
        ".snapshots",
        "x/y",
        "\0",
        new('n', 255),
        new('n', 256),
    ];

    [Sweep]
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void NoCallStopsTheShareOrDamagesItAndAReaderChangesNothing(bool isReadOnly, bool usesCommonPort)
    {
        foreach (int seed in Effort.Seeds(sample: 1, full: 4))
        {
            var world = new ShareWorld { UsesCommonPort = usesCommonPort };
            world.Run(() => new Run(world, new Random(seed), Trusted with { IsReadOnly = isReadOnly }).FuzzAsync(5000));
        }
    }

    private sealed class Run(ShareWorld world, Random random, ShareGrant grant)
    {
        private readonly List<byte[]> _handles = [];
        private readonly List<byte[]?> _folders = [null];
        private readonly List<MountedFile> _open = [];
        private readonly HashSet<NfsStatus> _seen = [];

        public async Task FuzzAsync(int calls)
        {
            Nfs4Mount owner = world.Mount("owner"),
                mount = world.Mount("fuzzed", grant);
            await WriteAllAsync(owner, "file", Pattern(20_000));
            await WriteAllAsync(owner, "a", Pattern(100));
            _handles.Add(await owner.MakeDirectoryAsync(null, "dir"));
            await world.Store.CreateSnapshotAsync(Name with { Snapshot = "s" });
            _handles.Add(await owner.LookUpAsync(null, ".snapshots"));
            _handles.Add(await owner.LookUpAsync(_handles[^1], "s"));
            _open.Add(await mount.OpenAsync(_handles[^1], "file", creates: false, access: 1));
            _open.Add(await mount.OpenAsync(null, "file", creates: false, access: grant.IsReadOnly ? 1 : 3));
            _handles.AddRange(_open.Select(file => file.Handle));
            _handles.AddRange(
                Enumerable
                    .Range(16, 12)
                    .Prepend(1)
                    .Select(file => (byte[])[.. _handles[0][..23], (byte)file, .. _handles[0][24..]])
            );
            if (world.UsesCommonPort)
            {
                _folders.Add(await new Nfs4Mount(mount.Connection).LookUpAsync(null, Name.Pool));
            }

            string before = await DescribeAsync(owner);

            byte[] last = [];
            world.Sent = call => last = call;
            for (int i = 0; i < calls; i++)
            {
                mount.Connection.User = random.Next(3) == 0 ? 1000u : 0;
                await (random.Next(3) == 0 ? world.CallAsync(DrawThree(), grant) : SendFourAsync(mount));
                await SendChangedAsync(last);
            }

            Assert.Empty(world.Gateway.Warnings);
            Assert.Superset(
                new HashSet<NfsStatus> { NfsStatus.Ok, NfsStatus.BadXdr, NfsStatus.Invalid, NfsStatus.ReadOnly },
                _seen
            );
            await world.CheckAsync();
            Assert.Equal(grant.IsReadOnly, before == await DescribeAsync(owner));
        }

        // The change attribute of each file that a handle may name.
        private async Task<string> DescribeAsync(Nfs4Mount mount)
        {
            var changes = new List<ulong>();
            foreach (byte[] handle in _handles)
            {
                using Nfs4Reply reply = await mount.Connection.RunAsync(request =>
                    request.Put(handle).Add(Nfs4Operation.GetAttributes).Write(1).Write(8)
                );
                changes.Add(reply.Status == NfsStatus.Ok ? BitConverter.ToUInt64(reply.Results.Bytes.Span[^8..]) : 0);
            }

            return string.Join(' ', changes);
        }

        private async Task SendFourAsync(Nfs4Mount mount)
        {
            using Nfs4Reply reply = await mount.Connection.TryAsync(
                request =>
                {
                    if (world.UsesCommonPort && random.Next(3) == 0)
                    {
                        request.Put(Pick(_folders));
                        _ = random.Next(2) == 0 ? request.Add(Nfs4Operation.LookUp, Name.Name) : null;
                    }
                    else
                    {
                        request.Put(Pick(_handles)).Add(Nfs4Operation.SaveHandle);
                        request.Put(random.Next(2) == 0 ? _open[1].Handle : Pick(_handles));
                    }

                    for (int left = random.Next(1, 4); left > 0; left--)
                    {
                        (int code, string shape) = Pick(s_four);
                        Write(request.Add((Nfs4Operation)code), shape);
                    }
                },
                isCached: random.Next(2) == 0
            );
            _seen.Add(reply.Status);
        }

        private byte[] DrawThree()
        {
            using var call = new XdrWriter();
            uint procedure = (uint)random.Next(s_three.Length);
            bool isMount = random.Next(20) == 0;
            Nfs4Request.WriteHeader(
                call,
                (uint)random.Next(),
                isMount ? 100_005u : 100_003,
                3,
                isMount ? procedure % 7 : procedure,
                random.Next(3) == 0 ? 1000u : 0
            );
            Write(call, isMount ? "n" : s_three[procedure]);
            return call.ToArray();
        }

        private async Task SendChangedAsync(byte[] call)
        {
            call = call[..(random.Next(4) == 0 ? random.Next(1, call.Length) : call.Length)];
            call[random.Next(Math.Min(call.Length, 200))] ^= (byte)(1 << random.Next(8));
            try
            {
                Assert.NotNull(await world.Gateway.TryCallAsync(call, grant));
            }
            catch (MalformedDataException)
            {
                // A record that is no call ends its connection.
            }
        }

        private T Pick<T>(IReadOnlyList<T> items) => items[random.Next(items.Count)];

        private void Write(XdrWriter to, string shape)
        {
            foreach (char kind in shape)
            {
                _ = kind switch
                {
                    'w' => to.Write((uint)Pick(s_extremes)),
                    'e' => to.Write(random.Next(5)),
                    'q' => to.WriteHyper(Pick(s_extremes)),
                    'h' => to.WriteOpaque(Pick(_handles)),
                    's' => (
                        random.Next(4) is var which && which == 0 ? StateId.Current
                        : which == 1 ? default
                        : Pick(_open).State with { Sequence = 0 }
                    ).Write(to),
                    'n' => to.WriteOpaque([.. Pick(s_names).Select(c => (byte)c)]),
                    'd' => to.WriteOpaque(Pattern((int)s_extremes[random.Next(10)])),
                    'b' => to.Write(3)
                        .Write(random.Next())
                        .Write(random.Next() & (random.Next(8) == 0 ? -1 : ~0x410000))
                        .Write(random.Next()),
                    'a' => WriteAttributes(to),
                    't' => WriteOldAttributes(to),
                    _ => to.Write(kind - '0'),
                };
            }
        }

        private XdrWriter WriteAttributes(XdrWriter to)
        {
            (bool size, bool mode, bool user, bool time) = (
                random.Next(2) == 0,
                random.Next(2) == 0,
                random.Next(5) == 0,
                random.Next(3) == 0
            );
            using var values = new XdrWriter();
            Write(values, (size ? "q" : "") + (mode ? "w" : "") + (user ? "n" : "") + (time ? "1qw" : ""));
            return to.Write(2)
                .Write(size ? 1 << 4 : 0)
                .Write((mode ? 1 << 1 : 0) | (user ? 1 << 4 : 0) | (time ? 1 << 22 : 0))
                .WriteOpaque(values.ToArray());
        }

        private XdrWriter WriteOldAttributes(XdrWriter to)
        {
            Write(
                to,
                string.Concat(
                    new[] { "1w", "1w", "1w", "1q", "2ww", "1" }.Select(set => random.Next(4) == 0 ? set : "0")
                )
            );
            return to;
        }
    }
}
