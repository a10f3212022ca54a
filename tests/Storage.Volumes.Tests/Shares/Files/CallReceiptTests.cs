using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed class CallReceiptTests
{
    private const int Rings = 12; // of the smallest share

    [Fact]
    public void ACrashAtAnyWriteLeavesAChangeAndItsReceiptOrNeither() => ShareBench.Run(1, async bench =>
        {
            const int Calls = 20;
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await MountAsync(bench, volume);
            ulong file = await share.MakeAsync(Top, "f");
            var images = new List<CrashableVolume>();
            volume.Changing += () => images.Add(volume.Crash());
            for (int call = 0; call < Calls; call++)
            {
                (await share.WriteAsync(file, call * 3000, bench.Bytes(3000), CallerOf(0, call))).Ok();
                await (call % 7 == 0 ? share.Parts.Store.CheckpointAsync() : Task.CompletedTask);
            }

            Assert.True(images.Count > Calls);
            foreach (CrashableVolume image in images)
            {
                using ShareFileSystem next = await MountAsync(bench, image);
                int written = (int)(await next.Attributes.GetAsync(file)).Ok().Size / 3000;
                Assert.Equal(
                    Enumerable.Range(0, written),
                    Enumerable.Range(0, Calls).Where(call => Has(next, 0, call))
                );
            }
        });

    [Fact]
    public void AFullShareWithADeepTreeHasRoomForAllReceiptsAndForRemovals() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await MountAsync(bench, volume);
            string[] names = [.. Enumerable.Range(0, 3000).Select(_ => $"{bench.Random.NextInt64(), 255}")];
            await share.MakeManyAsync(Top, names);
            Assert.Equal(2, share.Parts.Store.Tree.Root.Level);
            int files = 0;
            foreach (int bytes in (int[])[1 << 20, 20_000, 2000])
            {
                byte[] data = bench.Bytes(bytes);
                while ((await share.WriteAsync(await share.FindAsync(Top, names[files++]), 0, data)).IsOk) { }
            }

            await FillRingsAsync(share, machines: 2 * Rings);

            int stored = await share.Parts.Store.ScanAsync(TreeKeys.Of(TreeKeys.Share, KeyKind.Receipt)).CountAsync();
            Assert.Equal(Rings * CallReceipts.Slots, stored);
            for (int i = 1; i <= 100; i++)
            {
                (await share.Names.RemoveAsync(CallerOf(i, -i), Top, Name(names[^i]), null)).Ok();
            }

            await bench.ExpectSoundAsync(volume);
        });

    [Fact]
    public void ALostPageOfReceiptsCostsOnlyItsRings() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await MountAsync(bench, volume);
            await FillRingsAsync(share, Rings);
            await share.UnmountAsync();
            volume.Lost.Add(SampleShare.LeavesOf(volume)[5].Block);

            var damage = new List<string>();
            share = await MountAsync(bench, volume, damage.Add);

            Assert.Contains(damage, text => text.Contains("may run twice", StringComparison.Ordinal));
            Assert.InRange(
                Enumerable.Range(0, Rings).Count(machine => Has(share, machine, CallReceipts.Slots - 1)),
                Rings - 2,
                Rings
            );
            await FillRingsAsync(share, Rings);
        });

    private static async Task<ShareFileSystem> MountAsync(
        ShareBench bench,
        CrashableVolume volume,
        Action<string>? damaged = null
    )
    {
        ShareFileSystem share = await bench.MountAsync(
            volume,
            bench.Options() with
            {
                StoresReceipts = () => true,
                Damaged = damaged ?? Assert.Fail,
            }
        );
        await share.Receipts.LoadAsync();
        return share;
    }

    private static async Task FillRingsAsync(ShareFileSystem share, int machines)
    {
        for (int machine = 0; machine < machines; machine++)
        {
            await Task.WhenAll(
                Enumerable
                    .Range(0, CallReceipts.Slots)
                    .Select(async call =>
                        (await share.Attributes.SetAsync(new(CallerOf(machine, call), Top), NewAttributes.None)).Ok()
                    )
            );
        }
    }

    private static FileCaller CallerOf(int machine, int call) =>
        Root with
        {
            Call = new((ulong)machine + 1, new CallKey((ulong)machine + 1, (ulong)call, 7, 8)),
        };

    private static bool Has(ShareFileSystem share, int machine, int call) =>
        share.Receipts.Find(CallerOf(machine, call).Call!.Key) is not null;
}
