using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A sign of life of a gateway, for all volumes that it has open in one pool. Omap of the pool's object
/// <c>volume_gateway.NAME</c>: the instance (16 hexadecimal digits) → version u8, renewals u64, time i64 (milliseconds
/// since 1970 UTC, by the gateway's clock), address (string). The object's attribute <c>asked</c> is the gateway's
/// <see cref="GatewayRequests"/>.
/// </summary>
/// <param name="Instance">Drawn at each start of the gateway.</param>
/// <param name="Renewals">Goes up while the gateway is alive.</param>
/// <param name="TimeUnixMilliseconds">When it was last renewed, for people.</param>
/// <param name="Address">Where the gateway listens, HOST:PORT: who is refused there knows that it has ended. Empty if
/// others cannot tell.</param>
internal sealed record GatewayLife(ulong Instance, ulong Renewals, long TimeUnixMilliseconds, string Address)
{
    private const byte FormatVersion = 1;

    public static string ObjectOf(string gateway) => Cluster.VolumeObjects.GatewayPrefix + gateway;

    public static byte[] KeyOf(ulong instance) => Encoding.ASCII.GetBytes(NameOf(instance));

    /// <summary>How keys name a life: 16 hexadecimal digits.</summary>
    public static string NameOf(ulong instance) => instance.ToString("x16", CultureInfo.InvariantCulture);

    public byte[] Encode()
    {
        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(Renewals);
        writer.WriteInt64(TimeUnixMilliseconds);
        writer.WriteString(Address);
        return writer.ToArray();
    }

    /// <summary>Reads what is known of a gateway's present life and of earlier ones that nobody has cleared
    /// away.</summary>
    public static async ValueTask<IReadOnlyList<GatewayLife>> ListAsync(
        IObjectClient client,
        long pool,
        string gateway,
        CancellationToken cancellation
    )
    {
        List<KeyValuePair<string, byte[]>> entries = await client.ReadOmapAsync(
            pool,
            ObjectOf(gateway),
            $"look for signs of life of gateway {gateway}",
            cancellation
        );
        return entries.ConvertAll(entry => Decode(gateway, entry.Key, entry.Value));
    }

    private static GatewayLife Decode(string gateway, string key, byte[] value)
    {
        if (!ulong.TryParse(key, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong instance))
        {
            throw new MalformedDataException($"gateway {gateway} has a sign of life under the key '{key}'");
        }

        var reader = new WireReader(value);
        reader.ReadVersion(FormatVersion, $"sign of life of gateway {gateway}");
        var life = new GatewayLife(instance, reader.ReadUInt64(), reader.ReadInt64(), reader.ReadString());
        reader.ExpectEnd();
        return life;
    }
}
