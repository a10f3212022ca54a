using System.Buffers.Binary;
using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;
using Xunit;

namespace Storage.Tests.Kit.Block;

/// <summary>Numbers of 8 bytes in a volume, by which tests know what was written.</summary>
internal static class Numbers
{
    public static async ValueTask<ResultCode> WriteAsync(IVolume volume, long offset, long number)
    {
        PageBuffer buffer = new BufferPool().Rent(8);
        BinaryPrimitives.WriteInt64LittleEndian(buffer.Span, number);
        ResultCode result = await volume.WriteAsync(offset, buffer.Slice(0, 8));
        buffer.Release();
        return result;
    }

    public static async ValueTask<long> ReadAsync(IVolume volume, long offset)
    {
        var read = new VolumeRead();
        Assert.Equal(ResultCode.Ok, await volume.ReadAsync(offset, 8, read));
        byte[] bytes = new byte[8];
        read.CopyTo(bytes);
        read.Clear();
        return BinaryPrimitives.ReadInt64LittleEndian(bytes);
    }
}
