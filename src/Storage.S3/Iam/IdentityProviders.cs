using System.Text;
using System.Text.Json.Serialization;
using System.Xml.Linq;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Iam;

/// <summary>An OpenID Connect provider whose tokens an account accepts.</summary>
/// <param name="Url">What its tokens name as their issuer.</param>
/// <param name="Clients">The audiences that are accepted; without any, trust policies decide alone.</param>
/// <param name="Thumbprints">Kept for clients that ask; the system's authorities judge its certificate.</param>
/// <param name="Creator">The user who entered it.</param>
/// <param name="CreatedUnixMilliseconds">When.</param>
internal sealed record IdentityProvider(
    string Url,
    string[] Clients,
    string[] Thumbprints,
    string Creator,
    long CreatedUnixMilliseconds
) : IVersioned
{
    public int Version { get; init; } = 1;

    /// <summary>Which account of that id has entered it; see <see cref="Incarnations"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long CreatorIncarnation { get; init; }

    /// <summary>How policies name the provider at an address: without the scheme.</summary>
    internal static string NameOf(string url) => url.Split("://", 2)[^1];

    internal static string ArnOf(string account, string name) => $"arn:aws:iam::{account}:oidc-provider/{name}";
}

/// <summary>IAM's actions on OpenID Connect providers. They stand beside an account's identities, as
/// <c>oidc:NAME</c>.</summary>
internal sealed class IdentityProviders(Pool pool, TimeProvider time) : IIamActions
{
    private const int LongestText = 255;
    private const int MostMembers = 100;

    private static string Keys => IamLimits.Providers.Prefix;

    public string Service => "iam";

    public IEnumerable<IamAction> Actions =>
        [
            new("CreateOpenIDConnectProvider", call => CreateAsync(call, call.Account)),
            new("GetOpenIDConnectProvider", async call => Describe(await ExpectAsync(call, call.Account))),
            new("DeleteOpenIDConnectProvider", call => DeleteAsync(call, call.Account)),
            new("ListOpenIDConnectProviders", call => ListAsync(call, call.Account)),
            new("AddClientIDToOpenIDConnectProvider", call =>
                ChangeAsync(call, call.Account, one =>
                    one with
                    {
                        Clients = Checked([.. one.Clients.Union([call.Need("ClientID")])], "ClientIDList"),
                    }
                )
            ),
            new("RemoveClientIDFromOpenIDConnectProvider", call =>
                ChangeAsync(call, call.Account, one => Without(one, call.Need("ClientID")))
            ),
            new("UpdateOpenIDConnectProviderThumbprint", call =>
                ChangeAsync(call, call.Account, one => one with { Thumbprints = Members(call, "ThumbprintList") })
            ),
        ];

    /// <summary>Finds an account's provider by its name; null if there is none.</summary>
    internal async ValueTask<IdentityProvider?> FindAsync(
        string account,
        string name,
        CancellationToken cancellation
    ) =>
        name.Length <= LongestText
        && await pool.GetOmapAsync(IdentityStore.Prefix + account, KeyOf(name), cancellation) is { } raw
            ? Json.Read(raw, RecordContext.Default.IdentityProvider)
            : null;

    private async ValueTask<object[]> CreateAsync(IamCall call, string account)
    {
        string url = call.Need("Url");
        string name = IdentityProvider.NameOf(url);
        call.Expect(IdentityProvider.ArnOf(account, name));
        if (
            url.Length > LongestText
            || !Uri.TryCreate(url, UriKind.Absolute, out Uri? address)
            || address.Scheme is not ("http" or "https")
            || url.Any(char.IsControl)
        )
        {
            throw IamException.Invalid($"Url is an http or https address of up to {LongestText} characters.");
        }

        await pool.ExpectLevelAsync(FormatLevel.S3Settings, call.Cancellation);
        var provider = new IdentityProvider(
            url,
            Members(call, "ClientIDList"),
            Members(call, "ThumbprintList"),
            call.Caller.Account,
            time.GetUtcNow().ToUnixTimeMilliseconds()
        )
        {
            CreatorIncarnation = call.Caller.Incarnation,
        };
        byte[] record = Json.Write(provider, RecordContext.Default.IdentityProvider);
        return
            await FindAsync(account, name, call.Cancellation) is null
            && await IamLimits.Providers.TryAddAsync(pool, account, [(KeyOf(name), record)], call.Cancellation)
            ? [new XElement("OpenIDConnectProviderArn", IdentityProvider.ArnOf(account, name))]
            : throw IamException.Exists($"provider {name}");
    }

    private async ValueTask<object[]> ChangeAsync(
        IamCall call,
        string account,
        Func<IdentityProvider, IdentityProvider> change
    )
    {
        IdentityProvider before = await ExpectAsync(call, account);
        return await TryReplaceAsync(account, before, change(before), call.Cancellation)
            ? []
            : throw new IamException("ConcurrentModification", 409, "The provider was changed meanwhile. Try again.");
    }

    // Without the last one, more tokens would count and not fewer.
    private static IdentityProvider Without(IdentityProvider provider, string client) =>
        provider.Clients.SequenceEqual([client])
            ? throw IamException.Invalid("That is the provider's last client id: delete the provider instead.")
            : provider with
            {
                Clients = [.. provider.Clients.Except([client])],
            };

    private async ValueTask<bool> TryReplaceAsync(
        string account,
        IdentityProvider before,
        IdentityProvider after,
        CancellationToken cancellation
    )
    {
        byte[] key = KeyOf(IdentityProvider.NameOf(after.Url));
        byte[] expected = Json.Write(before, RecordContext.Default.IdentityProvider);
        ObjectOperation replace = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: key, value: expected)
            .Add(OperationCode.SetOmap, key: key, value: Json.Write(after, RecordContext.Default.IdentityProvider));
        PoolResult result = await pool.ExecuteAsync(IdentityStore.Prefix + account, replace, cancellation);
        if (result.Code != ResultCode.GuardFailed)
        {
            result.ThrowUnlessOk($"provider {after.Url}");
        }

        return result.IsOk;
    }

    private async ValueTask<object[]> DeleteAsync(IamCall call, string account)
    {
        string name = IdentityProvider.NameOf((await ExpectAsync(call, account)).Url);
        ObjectOperation remove = new ObjectOperation().Add(OperationCode.RemoveOmap, key: KeyOf(name));
        PoolResult result = await pool.ExecuteAsync(
            IdentityStore.Prefix + account,
            remove,
            call.Cancellation,
            evenIfFull: true
        );
        result.ThrowUnlessOk($"provider {name}");
        return [];
    }

    private async ValueTask<object[]> ListAsync(IamCall call, string account)
    {
        call.Expect(IdentityProvider.ArnOf(account, "*"));
        var list = new XElement("OpenIDConnectProviderList");
        await foreach (
            (byte[] key, _) in pool.EnumerateOmapAsync(IdentityStore.Prefix + account, Keys, 100, call.Cancellation)
        )
        {
            string arn = IdentityProvider.ArnOf(account, Encoding.UTF8.GetString(key)[Keys.Length..]);
            list.Add(new XElement("member", new XElement("Arn", arn)));
        }

        return [list];
    }

    private async ValueTask<IdentityProvider> ExpectAsync(IamCall call, string account)
    {
        string arn = call.Need("OpenIDConnectProviderArn");
        call.Expect(arn);
        string name = arn.Split('/', 2)[^1];
        return
            arn == IdentityProvider.ArnOf(account, name)
            && await FindAsync(account, name, call.Cancellation) is { } found
            ? found
            : throw IamException.Missing($"provider {arn}");
    }

    private static object[] Describe(IdentityProvider provider) =>
        [
            new XElement("Url", provider.Url),
            new XElement("ClientIDList", provider.Clients.Select(client => new XElement("member", client))),
            new XElement("ThumbprintList", provider.Thumbprints.Select(print => new XElement("member", print))),
            new XElement("CreateDate", IamCall.Time(provider.CreatedUnixMilliseconds)),
        ];

    private static string[] Members(IamCall call, string list)
    {
        string[] members =
        [
            .. Enumerable
                .Range(1, MostMembers + 1)
                .Select(number => call.Value($"{list}.member.{number}"))
                .TakeWhile(text => text.Length > 0),
        ];
        return [.. Checked(members, list).Distinct()];
    }

    private static string[] Checked(string[] members, string list) =>
        members.Length <= MostMembers && members.All(text => text.Length <= LongestText && !text.Any(char.IsControl))
            ? members
            : throw IamException.Invalid($"{list} has up to {MostMembers} members of {LongestText} characters.");

    private static byte[] KeyOf(string name) => Encoding.UTF8.GetBytes(Keys + name);
}
