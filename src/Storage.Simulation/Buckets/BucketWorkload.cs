using Storage.S3;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Buckets;

/// <summary>Clients of one S3 gateway, who use the same keys as those of the others, and now and then hang up in the
/// middle of a request. Beside them the gateway collects garbage, reshards and counts indexes, and carries out
/// lifecycle rules by which nothing is due; and records lose their first place.</summary>
internal sealed class BucketWorkload : Workload
{
    private static readonly TimeSpan s_thinking = TimeSpan.FromMilliseconds(200);

    private readonly S3Gateway _gateway;
    private readonly IndexAudit _audit;
    private readonly GroupLoss _loss;
    private readonly BucketModel _model;
    private readonly GatewayLink _link;
    private readonly BucketClient _client;
    private readonly Coverage _coverage;

    public BucketWorkload(
        S3Gateway gateway,
        IndexAudit audit,
        GroupLoss loss,
        BucketModel model,
        Coverage coverage,
        NodeLoop loop,
        Random random
    )
        : base(loop, random)
    {
        (_gateway, _audit, _loss, _model, _coverage) = (gateway, audit, loss, model, coverage);
        _link = new GatewayLink(gateway, model.Credentials!, loop.TimeProvider, Patience);
        _client = new BucketClient(_link, model, coverage);
    }

    protected override int Lanes => 3;

    protected override async Task LaneAsync()
    {
        while (!IsStopped)
        {
            await PauseAsync(s_thinking);
            string bucket = BucketModel.Buckets[Draws.Next(BucketModel.Buckets.Count)];
            KeyModel[] keys = _model.Ascends ? await AscendAsync(bucket) : _model.KeysOf(bucket);

            // Races need the same key at the same time.
            KeyModel key = keys[
                Draws.Next(2) == 0 ? (int)Loop.TrueNow.TotalSeconds % keys.Length : Draws.Next(keys.Length)
            ];
            await Task.WhenAll(Enumerable.Range(0, Draws.Next(4) == 0 ? 3 : 1).Select(_ => StepAsync(key)));
        }
    }

    // Ranges are cut while the other clients write on both sides of the boundary.
    private async Task<KeyModel[]> AscendAsync(string bucket)
    {
        await (
            Draws.Next(8) switch
            {
                0 => CollectAsync(),
                < 5 => _client.PutAsync(_model.Advance(bucket, 1)[^1], NewContent(), isHeld: false),
                _ => Task.CompletedTask,
            }
        );
        return _model.Advance(bucket, 0);
    }

    private async Task StepAsync(KeyModel key)
    {
        await PauseAsync(TimeSpan.FromMilliseconds(3));
        KeyWrite[] versions = [.. key.Writes.Where(write => write.Version is not null).TakeLast(4)];
        bool isVersioned = key.Bucket == BucketModel.Versioned;
        await (
            Draws.Next(100) switch
            {
                < 22 => _client.PutAsync(key, NewContent(), isHeld: isVersioned && Draws.Next(8) == 0),
                < 30 => _client.UploadAsync(key, NewContent(), aborts: Draws.Next(4) == 0),
                < 40 => _client.DeleteAsync(key),
                < 55 when key.Bucket == BucketModel.Brief => _client.DeleteAsync(key),
                < 75 when key.Bucket == BucketModel.Brief => _client.RenewBucketAsync(),
                < 62 when versions.Length > 0 => _client.RemoveVersionAsync(key, Draws.GetItems(versions, 1)[0]),
                < 70 when versions.Length > 0 => _client.GetVersionAsync(key, Draws.GetItems(versions, 1)[0]),
                < 78 when isVersioned => _client.ListVersionsAsync(),
                < 86 => _client.GetAsync(key),
                < 88 => _model.Vault.StepAsync(_link, Draws, _coverage),
                < 90 => _gateway.RunLifecycleOnceAsync(default).AsTask(),
                < 92 => _loss.LoseRecordAsync(Draws.Next(4) == 0 ? $"user.{BucketOwner.User}" : $"bucket.{key.Bucket}"),
                < 97 => _client.ListAsync(key.Bucket),
                < 98 => RecountAsync(key.Bucket),
                _ => CollectAsync(),
            }
        );
    }

    private async Task CollectAsync() =>
        _coverage.Count("s3.collected", await _gateway.CollectGarbageOnceAsync(default));

    // A count is exact while clients write, so it finds nothing to correct in a bucket that has been counted.
    private async Task RecountAsync(string name)
    {
        try
        {
            if (await _audit.RecountAsync(name, default) is { } correction)
            {
                _coverage.Count("s3.recounted", 1);
                if (correction.WasCounted && correction.Added is not { Objects: 0, Bytes: 0 })
                {
                    throw new SimulationFailedException(
                        $"the counters of bucket {name} were off by {correction.Added}"
                    );
                }
            }
        }
        catch (S3Exception)
        {
            // The bucket is gone or being resharded, the upgrade is not finished, or the cluster is full.
            _coverage.Count("s3.recount-refused", 1);
        }
    }

    // In the index, in one chunk, or in two.
    private byte[] NewContent()
    {
        var content = new byte[
            Draws.Next(16, 2 * BucketNode.Options.SmallObjectBytes)
                + (Draws.Next(16) == 0 ? BucketNode.Options.ChunkBytes : 0)
        ];
        Draws.NextBytes(content.AsSpan(0, 16));
        Draws.NextBytes(content.AsSpan(^16));
        return content;
    }

    private TimeSpan Patience() =>
        Draws.Next(12) == 0 ? TimeSpan.FromMilliseconds(Draws.Next(1, 30)) : Timeout.InfiniteTimeSpan;
}
