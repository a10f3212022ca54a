using System.Globalization;
using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// What clients of a gateway did with a volume during about the last second. Omap of the pool's object
/// <c>volume_activity</c>: the gateway's session with the volume (16 hexadecimal digits) → version u8, gateway
/// (string), volume (string, with the snapshot if it is one), count of reports u64, period i64, reads i64, writes i64,
/// bytes read i64, bytes written i64, time of reads i64, time of writes i64, time held back i64; times in microseconds.
/// A volume that nobody uses has no entry. Entries of dead gateways stay until their next start: their count stands
/// still.
/// </summary>
/// <param name="Session">As in <see cref="VolumeOpener.Session"/>.</param>
/// <param name="Gateway">The gateway's name.</param>
/// <param name="Volume">The volume's or the snapshot's name when it was opened.</param>
/// <param name="Reports">Goes up with each report.</param>
/// <param name="Period">What the counts are about.</param>
/// <param name="Counts">The counts.</param>
public sealed record VolumeActivity(
    ulong Session,
    string Gateway,
    string Volume,
    ulong Reports,
    TimeSpan Period,
    LoadCounts Counts
)
{
    internal const string ObjectName = "volume_activity";
    private const byte FormatVersion = 1;

    internal static byte[] KeyOf(ulong session) =>
        Encoding.ASCII.GetBytes(session.ToString("x16", CultureInfo.InvariantCulture));

    internal byte[] Encode()
    {
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteString(Gateway);
        writer.WriteString(Volume);
        writer.WriteUInt64(Reports);
        Write(Period);
        writer.WriteInt64(Counts.Reads);
        writer.WriteInt64(Counts.Writes);
        writer.WriteInt64(Counts.ReadBytes);
        writer.WriteInt64(Counts.WriteBytes);
        Write(Counts.ReadTime);
        Write(Counts.WriteTime);
        Write(Counts.HeldBack);
        return writer.ToArray();

        void Write(TimeSpan time) => writer.WriteInt64((long)time.TotalMicroseconds);
    }

    /// <summary>Reads what gateways have reported of a pool's volumes.</summary>
    internal static async ValueTask<IReadOnlyList<VolumeActivity>> ListAsync(
        IObjectClient client,
        long pool,
        CancellationToken cancellation
    )
    {
        List<KeyValuePair<string, byte[]>> entries = await client.ReadOmapAsync(
            pool,
            ObjectName,
            "read what clients do with volumes",
            cancellation
        );
        return entries.ConvertAll(entry => Decode(entry.Key, entry.Value));
    }

    private static VolumeActivity Decode(string key, byte[] value)
    {
        if (!ulong.TryParse(key, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong session))
        {
            throw new MalformedDataException($"the activity of a volume stands under the key '{key}'");
        }

        var reader = new WireReader(value);
        reader.ReadVersion(FormatVersion, "activity of a volume");
        var activity = new VolumeActivity(
            session,
            reader.ReadString(),
            reader.ReadString(),
            reader.ReadUInt64(),
            TimeSpan.FromMicroseconds(reader.ReadInt64()),
            new LoadCounts
            {
                Reads = reader.ReadInt64(),
                Writes = reader.ReadInt64(),
                ReadBytes = reader.ReadInt64(),
                WriteBytes = reader.ReadInt64(),
                ReadTime = TimeSpan.FromMicroseconds(reader.ReadInt64()),
                WriteTime = TimeSpan.FromMicroseconds(reader.ReadInt64()),
                HeldBack = TimeSpan.FromMicroseconds(reader.ReadInt64()),
            }
        );
        reader.ExpectEnd();
        return activity;
    }
}
