using System.Buffers.Binary;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Simulation.Jobs;

/// <summary>A backup of a <see cref="ModelDisk"/>, which needs no bucket.</summary>
/// <param name="identity">Tells it from others.</param>
/// <param name="content">The number at the start of each object; 0 is a hole.</param>
internal sealed class ModelBackup(string identity, long[] content) : IImportSource
{
    public string Identity => identity;

    public long Size => (long)content.Length << ModelDisk.ObjectOrder;

    public long DataOffset => 0;

    public long BytesBetweenRecords => sizeof(long);

    public async Task ReadAsync(long start, Func<long, ReadOnlyMemory<byte>, Task> take, CancellationToken cancellation)
    {
        for (long index = start >> ModelDisk.ObjectOrder; index < content.Length; index++)
        {
            byte[] data = new byte[sizeof(long)];
            BinaryPrimitives.WriteInt64LittleEndian(data, content[index]);
            await take(index << ModelDisk.ObjectOrder, data);
        }
    }

    public Task CompareAsync(Volume volume, CancellationToken cancellation) => Task.CompletedTask;
}
