using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>What a gateway is asked to do with a volume.</summary>
public enum GatewayRequest : byte
{
    /// <summary>End its clients' connections in good order, so that they come back and see the volume's new
    /// size.</summary>
    Reconnect = 1,

    /// <summary>Forget its clients that are not connected.</summary>
    Forget = 2,

    /// <summary>Read the volume's header again: its limits have changed.</summary>
    Look = 3,

    /// <summary>End its clients' connections in good order and leave the volume, which is being moved: they come back,
    /// and find it in its new place.</summary>
    Leave = 4,
}

/// <summary>
/// What commands ask of a gateway, which looks with each sign of life. Attribute <c>asked</c> of its object
/// <c>volume_gateway.NAME</c>: version u8, count i32, and per request: kind u8, the volume's id (string).
/// </summary>
internal static class GatewayRequests
{
    public const string Attribute = "asked";
    private const int Most = 1024;
    private const byte FormatVersion = 1;

    /// <summary>The attribute's value when nothing is asked.</summary>
    public static byte[] None { get; } = Encode([]);

    /// <summary>Asks a gateway for something.</summary>
    /// <returns>False if there never was such a gateway, or if it does not look at what it is asked.</returns>
    public static ValueTask<bool> AddAsync(
        IObjectClient client,
        long pool,
        string gateway,
        GatewayRequest request,
        string volume,
        CancellationToken cancellation
    ) => AddAsync(client, pool, gateway, request, [volume], cancellation);

    /// <summary>Asks a gateway for the same thing about several volumes, or about as many as it has room for.</summary>
    /// <returns>False if there never was such a gateway, or if it has no room for any of them.</returns>
    public static async ValueTask<bool> AddAsync(
        IObjectClient client,
        long pool,
        string gateway,
        GatewayRequest request,
        IReadOnlyList<string> volumes,
        CancellationToken cancellation
    )
    {
        while (true)
        {
            if (await ReadAsync(client, pool, gateway, cancellation) is not { } before)
            {
                return false;
            }

            List<(GatewayRequest Request, string Volume)> all = Decode(gateway, before);
            (GatewayRequest, string)[] missing = [.. volumes.Select(volume => (request, volume)).Except(all)];
            if (missing.Length == 0)
            {
                return true;
            }

            if (all.Count >= Most)
            {
                return false;
            }

            all.AddRange(missing.Take(Most - all.Count));
            if (await TryReplaceAsync(client, pool, gateway, before, Encode(all), cancellation))
            {
                return true;
            }
        }
    }

    /// <summary>Whether the gateway has not yet taken up what it was asked.</summary>
    public static async ValueTask<bool> ContainsAsync(
        IObjectClient client,
        long pool,
        string gateway,
        GatewayRequest request,
        string volume,
        CancellationToken cancellation
    ) =>
        await ReadAsync(client, pool, gateway, cancellation) is { } packed
        && Decode(gateway, packed).Contains((request, volume));

    /// <summary>Puts one value in place of another. False if it is not there any more.</summary>
    public static async ValueTask<bool> TryReplaceAsync(
        IObjectClient client,
        long pool,
        string gateway,
        byte[] before,
        byte[] after,
        CancellationToken cancellation
    )
    {
        var operation = new ObjectOperation()
            .AddAttribute(OperationCode.CompareAttribute, Attribute, before)
            .AddAttribute(OperationCode.SetAttribute, Attribute, after);
        using OperationResult result = await client.ExecuteAsync(
            pool,
            GatewayLife.ObjectOf(gateway),
            operation,
            new OperationContext(EvenIfFull: true),
            cancellation
        );
        if (result.Result == ResultCode.GuardFailed)
        {
            return false;
        }

        result.ThrowIfFailed($"ask gateway {gateway}");
        return true;
    }

    public static List<(GatewayRequest Request, string Volume)> Decode(string gateway, byte[] packed)
    {
        var all = new List<(GatewayRequest, string)>();
        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"what gateway {gateway} is asked");
        for (int i = reader.ReadCount(5); i > 0; i--)
        {
            all.Add(((GatewayRequest)reader.ReadByte(), reader.ReadString()));
        }

        reader.ExpectEnd();
        return all;
    }

    private static byte[] Encode(List<(GatewayRequest Request, string Volume)> all)
    {
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(all.Count);
        foreach ((GatewayRequest request, string volume) in all)
        {
            writer.WriteByte((byte)request);
            writer.WriteString(volume);
        }

        return writer.ToArray();
    }

    private static async ValueTask<byte[]?> ReadAsync(
        IObjectClient client,
        long pool,
        string gateway,
        CancellationToken cancellation
    )
    {
        var operation = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, Attribute);
        using OperationResult result = await client.ExecuteAsync(
            pool,
            GatewayLife.ObjectOf(gateway),
            operation,
            cancellation
        );
        if (result.Result == ResultCode.NotFound)
        {
            return null;
        }

        result.ThrowIfFailed($"read what gateway {gateway} is asked");
        return result.InlineOf(0).ToArray();
    }
}
