using System.Text;
using System.Text.Json.Serialization;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Iam;

namespace Storage.S3.Sns;

/// <summary>Where notifications go.</summary>
internal sealed record Topic : IVersioned
{
    /// <summary>The attribute that is the address to call.</summary>
    internal const string Endpoint = "push-endpoint";

    /// <summary>The attribute that says who else may use it.</summary>
    internal const string Policy = "Policy";

    public int Version { get; init; } = 1;

    public required string Name { get; init; }

    public Dictionary<string, string> Attributes { get; init; } = [];

    /// <summary>The <see cref="Access.PrincipalIds"/> of its policy.</summary>
    public string? PrincipalIds { get; init; }

    /// <summary>Which account of its id owns it; see <see cref="Incarnations"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long OwnerIncarnation { get; init; }

    /// <summary>Its policy, or null.</summary>
    internal PolicyDocument? ReadPolicy() =>
        Attributes.GetValueOrDefault(Policy) is { Length: > 0 } text
            ? PolicyDocument.Parse(text, PolicyKind.Topic, PrincipalIds)
            : null;
}

/// <summary>Topics of accounts: entries <c>topic:NAME</c> beside the account's users; see
/// <see cref="IdentityStore"/>.</summary>
internal sealed class TopicStore(Pool pool)
{
    private static string Prefix => IamLimits.Topics.Prefix;

    internal async ValueTask<Topic?> FindAsync(string account, string name, CancellationToken cancellation) =>
        await pool.GetOmapAsync(ObjectName(account), Key(name), cancellation) is { } data
            ? Json.Read(data, RecordContext.Default.Topic)
            : null;

    internal IAsyncEnumerable<string> ListNamesAsync(string account, CancellationToken cancellation) =>
        pool.EnumerateOmapAsync(ObjectName(account), Prefix, 1000, cancellation)
            .Select(entry => Encoding.UTF8.GetString(entry.Key)[Prefix.Length..]);

    /// <summary>Makes or changes a topic.</summary>
    /// <param name="arn">The topic.</param>
    /// <param name="change">Makes the new record of the present one, or of null. It may refuse, and may run
    /// again.</param>
    /// <param name="cancellation">Gives up; the change may have happened.</param>
    /// <exception cref="IamException">The account has as many topics as it may.</exception>
    internal async ValueTask ChangeAsync(TopicArn arn, Func<Topic?, Topic> change, CancellationToken cancellation)
    {
        await pool.ExpectLevelAsync(FormatLevel.S3Settings, cancellation);
        byte[] key = Key(arn.Name);
        while (true)
        {
            byte[]? before = await pool.GetOmapAsync(ObjectName(arn.Account), key, cancellation);
            Topic topic = change(before is null ? null : Json.Read(before, RecordContext.Default.Topic));
            byte[] after = Json.Write(topic, RecordContext.Default.Topic);
            if (
                before is null
                    ? await IamLimits.Topics.TryAddAsync(pool, arn.Account, [(key, after)], cancellation)
                    : await TryReplaceAsync(before, after)
            )
            {
                return;
            }
        }

        async ValueTask<bool> TryReplaceAsync(byte[] before, byte[] after)
        {
            ObjectOperation operation = new ObjectOperation()
                .Add(OperationCode.CompareOmap, key: key, value: before)
                .Add(OperationCode.SetOmap, key: key, value: after);
            PoolResult result = await pool.ExecuteAsync(ObjectName(arn.Account), operation, cancellation);
            if (result.Code is not (ResultCode.GuardFailed or ResultCode.NotFound))
            {
                result.ThrowUnlessOk("topic " + arn.Name);
            }

            return result.IsOk;
        }
    }

    internal async ValueTask RemoveAsync(string account, string name, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.RemoveOmap, key: Key(name));
        PoolResult result = await pool.ExecuteAsync(ObjectName(account), operation, cancellation, evenIfFull: true);
        if (result.Code != ResultCode.NotFound)
        {
            result.ThrowUnlessOk("topic " + name);
        }
    }

    private static string ObjectName(string account) => IdentityStore.Prefix + account;

    private static byte[] Key(string name) => Encoding.UTF8.GetBytes(Prefix + name);
}

/// <summary>The name of a topic: <c>arn:aws:sns:REGION:ACCOUNT:NAME</c>.</summary>
internal readonly record struct TopicArn(string Account, string Name)
{
    internal const int LongestName = 256;

    // The whole text is a part of the name of the topic's queue.
    private const int LongestBytes = 512;

    internal static TopicArn? Read(string text) =>
        Encoding.UTF8.GetByteCount(text) <= LongestBytes
        && text.Split(':') is ["arn", "aws", "sns", _, var account, var name]
            ? new TopicArn(account, name)
            : null;

    internal string In(string region) => $"arn:aws:sns:{region}:{Account}:{Name}";
}
