using System.Buffers.Binary;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Iam;

/// <summary>Says until when the temporary keys of people's logins count. A monitor extends a lease each time the
/// provider confirms the person, so the keys end even if that monitor dies. The object <c>sts.logins</c> maps each
/// access key to milliseconds since 1970, as i64.</summary>
internal sealed class LoginLeases(Pool pool, TimeProvider time)
{
    private const string ObjectName = "sts.logins";

    // The clock of the monitor that trims may be ahead of the others.
    private static readonly TimeSpan s_keptAfterEnd = TimeSpan.FromHours(1);

    internal async ValueTask<bool> HoldsAsync(string accessKey, CancellationToken cancellation) =>
        await pool.GetOmapAsync(ObjectName, Encoding.UTF8.GetBytes(accessKey), cancellation) is { } value
        && EndOf(value) > time.GetUtcNow();

    internal Task SetAsync(string accessKey, DateTimeOffset end, CancellationToken cancellation)
    {
        var value = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(value, end.ToUnixTimeMilliseconds());
        byte[] key = Encoding.UTF8.GetBytes(accessKey);
        return ChangeAsync(new ObjectOperation().Add(OperationCode.SetOmap, key: key, value: value), cancellation);
    }

    internal Task RemoveAsync(byte[] accessKey, CancellationToken cancellation) =>
        ChangeAsync(new ObjectOperation().Add(OperationCode.RemoveOmap, key: accessKey), cancellation);

    internal async Task TrimAsync(CancellationToken cancellation)
    {
        await foreach ((byte[] key, byte[] value) in pool.EnumerateOmapAsync(ObjectName, "", 1000, cancellation))
        {
            if (time.Judge().HasReached(EndOf(value) + s_keptAfterEnd))
            {
                await RemoveAsync(key, cancellation);
            }
        }
    }

    private static DateTimeOffset EndOf(byte[] value) =>
        DateTimeOffset.FromUnixTimeMilliseconds(BinaryPrimitives.ReadInt64LittleEndian(value));

    // People have to get in to delete something from a full cluster.
    private async Task ChangeAsync(ObjectOperation operation, CancellationToken cancellation) =>
        (await pool.ExecuteAsync(ObjectName, operation, cancellation, evenIfFull: true)).ThrowUnlessOk(ObjectName);
}
