using System.Runtime.InteropServices;
using System.Text.Json.Nodes;

namespace Storage.Nvme.Bench;

/// <summary>
/// Several hosts count in one block by fused Compare and Write. The block holds a count for each host, and each host
/// writes all of them. So if two commands were not atomic, one host would put back an older count of the other.
/// </summary>
internal sealed class CountLoad(IReadOnlyList<MultipathHost> hosts)
{
    // A host's count in the block is at least what it has been acknowledged. It is more only by a command whose path
    // has failed.
    private readonly long[] _least = new long[hosts.Count];
    private readonly long[] _most = new long[hosts.Count];
    private long _miscompares;
    private long _unanswered;

    public async Task RunAsync(CancellationToken stop)
    {
        var block = new byte[hosts[0].BlockSize];
        Random.Shared.NextBytes(block);
        block.AsSpan(0, hosts.Count * sizeof(long)).Clear();
        await hosts[0].RunAsync(path => path.WriteAsync(0, block));
        await Workers.RunAsync(Enumerable.Range(0, hosts.Count).Select(index => CountAsync(index, stop)));
        for (int index = 0; index < hosts.Count; index++)
        {
            await ReadAndCheckAsync(index, block);
        }
    }

    /// <summary>The figures since the start.</summary>
    public JsonObject Report() =>
        new()
        {
            ["counts"] = new JsonArray([.. _least.Select(count => JsonValue.Create(count))]),
            ["miscompares"] = _miscompares,
            ["unanswered"] = _unanswered,
        };

    private static Span<long> Counts(byte[] block) => MemoryMarshal.Cast<byte, long>(block.AsSpan());

    private async Task ReadAndCheckAsync(int index, byte[] block)
    {
        await hosts[index].RunAsync(path => path.ReadAsync(0, block));
        long found = Counts(block)[index];
        if (found < _least[index] || found > _most[index])
        {
            throw new IOException($"host {index} has the count {found}, and expects {_least[index]} to {_most[index]}");
        }

        _least[index] = found;
    }

    private async Task CountAsync(int index, CancellationToken stop)
    {
        var before = new byte[hosts[index].BlockSize];
        await ReadAndCheckAsync(index, before);
        while (!stop.IsCancellationRequested)
        {
            byte[] after = [.. before];
            long next = ++Counts(after)[index];
            NvmeStatus? status = await hosts[index]
                .TryAsync(async path =>
                {
                    (NvmeCompletion compare, NvmeCompletion write) = await path.CompareAndWriteAsync(0, before, after);
                    return compare.Status is NvmeStatus.Success or NvmeStatus.FusedCommandFailed
                        ? write.Status
                        : compare.Status;
                });
            switch (status)
            {
                case NvmeStatus.Success:
                    (_least[index], _most[index], before) = (next, next, after);

                    // The winner needs no read before its next command, so without pauses it would win every time.
                    await Task.Delay(Random.Shared.Next(8) == 0 ? Random.Shared.Next(30) : 0, CancellationToken.None);
                    continue;
                case NvmeStatus.CompareFailure:
                    _miscompares++;
                    break;
                case null:
                    _most[index] = next;
                    _unanswered++;
                    break;
                default:
                    throw new IOException($"Compare and Write has failed with {status}");
            }

            await ReadAndCheckAsync(index, before);
        }
    }
}
