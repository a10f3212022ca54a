using System.Text;
using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Access.Minio;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Encryption;
using Storage.S3.Lifecycle;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Remote;
using Storage.S3.Settings;

namespace Storage.S3.Import;

/// <summary>Takes over what is set on a bucket of another store. What was set on the bucket here before the import
/// stays.</summary>
internal sealed class SourceSettings(BucketStore buckets, RemoteBucket store, VersioningState versioning, bool hasLocks)
{
    private const string Versioning = "versioning";

    /// <summary>Whether the bucket there keeps versions, or did.</summary>
    internal bool HasVersions => hasLocks || versioning != VersioningState.Never;

    /// <summary>Whether the bucket there has object lock.</summary>
    internal bool HasLocks => hasLocks;

    /// <summary>What a new bucket has to begin with; null for nothing.</summary>
    internal BucketSettings? First => HasVersions ? Fit(BucketSettings.None) : null;

    /// <summary>Asks for the settings that decide how the bucket there is read.</summary>
    internal static async ValueTask<SourceSettings> ReadAsync(
        BucketStore buckets,
        RemoteBucket store,
        CancellationToken cancellation
    )
    {
        XElement? versions = await FindAsync(store, Versioning, cancellation);
        VersioningState state = (versions is null ? null : S3Xml.Child(versions, "Status")) switch
        {
            "Enabled" => VersioningState.Enabled,
            "Suspended" => VersioningState.Suspended,
            _ => VersioningState.Never,
        };
        XElement? locks = await FindAsync(store, ObjectLock.Setting, cancellation);
        return new SourceSettings(buckets, store, state, locks is not null);
    }

    /// <summary>The settings that the owner gave a bucket before its import began.</summary>
    /// <exception cref="InvalidOperationException">The import cannot obey one of them.</exception>
    internal string[] OwnOf(BucketRecord bucket)
    {
        if (
            bucket.Settings.Document(ObjectEncryption.Setting)?.Descendants(S3Xml.Namespace + "SSEAlgorithm")
                is { } kinds
            && kinds.Any(kind => kind.Value != "AES256")
        )
        {
            throw new InvalidOperationException(
                $"The bucket '{bucket.Name}' encrypts with the key service, which an import does not use. Set its "
                    + "default encryption to AES256 for the time of the import."
            );
        }

        IReadOnlyDictionary<string, string> first = (First ?? BucketSettings.None).Documents;
        return
        [
            .. bucket
                .Settings.Documents.Where(one => first.GetValueOrDefault(one.Key) != one.Value)
                .Select(one => one.Key),
        ];
    }

    /// <summary>Gives the bucket what it needs before its first object: versions, locks and protection.</summary>
    internal async ValueTask PrepareAsync(ImportTarget target, ImportClaim claim, CancellationToken cancellation)
    {
        BucketRecord bucket = target.Bucket;
        if (!ReferenceEquals(Fit(bucket.Settings), bucket.Settings))
        {
            await buckets.ChangeAsync(bucket, Fit, cancellation);
        }

        if (claim.Source is { SettingsLeft: null, IsListed: false })
        {
            IEnumerable<string> names = SettingTable
                .Settings.Select(setting => setting.Name)
                .Except([Versioning, LifecycleRule.Setting])
                .Concat([BucketPolicy.Setting, Ownership.AclSetting]);
            await TakeAsync(target, claim, names, cancellation);
        }
    }

    /// <summary>Gives the bucket, once, what has to wait until all versions are listed: lifecycle rules must not judge
    /// half of a key's history.</summary>
    internal async ValueTask CompleteAsync(ImportTarget target, ImportClaim claim, CancellationToken cancellation)
    {
        if (!claim.Source.HasAllSettings)
        {
            string[] names =
                versioning == VersioningState.Suspended ? [LifecycleRule.Setting, Versioning] : [LifecycleRule.Setting];
            await TakeAsync(target, claim, names, cancellation);
            await claim.WriteAsync(claim.Source with { HasAllSettings = true }, cancellation);
        }
    }

    // A bucket whose versioning is suspended there keeps versions here too, until all of them are listed.
    private BucketSettings Fit(BucketSettings settings) =>
        hasLocks && !settings.Documents.ContainsKey(ObjectLock.Setting) ? ObjectLock.Enable(settings)
        : HasVersions && settings.Versioning == VersioningState.Never
            ? With(settings, Versioning, VersioningOf("Enabled"))
        : settings;

    private async ValueTask TakeAsync(
        ImportTarget target,
        ImportClaim claim,
        IEnumerable<string> names,
        CancellationToken cancellation
    )
    {
        List<string> left = [.. claim.Source.SettingsLeft ?? []];
        foreach (string name in names)
        {
            try
            {
                if (await ReadChangeAsync(name, target.Bucket, left, cancellation) is not { } change)
                {
                    continue;
                }

                if (claim.Source.OwnSettings?.Contains(name) != true)
                {
                    await buckets.ChangeAsync(target.Bucket, change, cancellation);
                }
                else if (IsChangedBy(change, name, target.Bucket.Settings))
                {
                    left.Add($"{name}: the bucket here had a setting of its own, which stays");
                }
            }
            catch (S3Exception error)
                when (error.Error.Status is (< 500 and not (408 or 409 or 429)) or 501
                    || error.Error.Code == "InvalidBucketState"
                )
            {
                left.Add($"{name}: {error.Message}");
            }
        }

        await claim.WriteAsync(claim.Source with { SettingsLeft = [.. left.Distinct()] }, cancellation);
    }

    private static bool IsChangedBy(
        Func<BucketSettings, BucketSettings> change,
        string name,
        BucketSettings settings
    ) => change(settings).Documents.GetValueOrDefault(name) != settings.Documents.GetValueOrDefault(name);

    // Null if the bucket there does not have the setting.
    private async ValueTask<Func<BucketSettings, BucketSettings>?> ReadChangeAsync(
        string name,
        BucketRecord bucket,
        List<string> left,
        CancellationToken cancellation
    )
    {
        if (name == Versioning)
        {
            return settings => With(settings, Versioning, VersioningOf("Suspended"));
        }

        if (name == BucketPolicy.Setting)
        {
            if (await FindTextAsync(store, name, cancellation) is not { } policy)
            {
                return null;
            }

            string original = Encoding.UTF8.GetString(policy);
            string? text = store.Client.IsMinio
                ? MinioPolicy.Translate(original, PolicyKind.Bucket, note => left.Add($"{name}: {note}"))
                : original;
            if (text is null)
            {
                return null;
            }

            return settings =>
            {
                BucketPolicy.Check(text, bucket.Name, settings);

                // The policy means the bucket's present owner, also if another account had its id before.
                string? ids = PrincipalIds.Write(text, new Dictionary<string, string>(), bucket.OwnerIncarnation ?? 0);
                return settings.With(name, text).With(BucketPolicy.PrincipalsSetting, ids);
            };
        }

        if (await FindAsync(store, name, cancellation) is not { } document)
        {
            return null;
        }

        if (name == PublicAccessBlock.Setting)
        {
            document.Name = document.Name.Namespace + "PublicAccessBlockConfiguration"; // Ceph 16 has another name
        }

        if (name != Ownership.AclSetting)
        {
            ObjectEncryption.ExpectOwnKeys(document);
            return settings => With(settings, name, document);
        }

        AccessList list = ListOf(document, bucket.Owner);
        if (list.ToText(bucket.Owner) is not { } grants)
        {
            return null;
        }

        return settings =>
        {
            Ownership.CheckList(list, settings);
            return settings.With(name, grants);
        };
    }

    private static async ValueTask<XElement?> FindAsync(
        RemoteBucket store,
        string setting,
        CancellationToken cancellation
    )
    {
        XElement? document = await FindTextAsync(store, setting, cancellation) is { } text ? S3Xml.Parse(text) : null;

        // A store that ignores the parameter lists the bucket; and some answer with an empty document.
        return
            document is not { Value.Length: > 0, Name.LocalName: not "ListBucketResult" }
            || (setting == ObjectLock.Setting && S3Xml.Child(document, "ObjectLockEnabled") != "Enabled")
            ? null
            : document;
    }

    private static async ValueTask<byte[]?> FindTextAsync(
        RemoteBucket store,
        string setting,
        CancellationToken cancellation
    )
    {
        try
        {
            return await store.GetTextAsync("", [(setting, "")], cancellation) is { Length: > 0 } text ? text : null;
        }
        catch (S3Exception error)
            when (error.Error.Status is 405 or 501 || (setting == ObjectLock.Setting && error.Error.Status == 400))
        {
            return null; // the other store does not have this kind of setting
        }
    }

    // Users there are not those here: what everybody has stays, and the owner has all.
    private static AccessList ListOf(XElement document, string owner) =>
        new(
            document
                .Descendants()
                .Where(one => one.Name.LocalName == "Grant")
                .Select(grant => new Grant(
                    grant.Descendants().FirstOrDefault(one => one.Name.LocalName == "URI")?.Value ?? "",
                    S3Xml.Child(grant, "Permission") ?? ""
                ))
                .Where(grant => grant.Grantee is AccessList.AllUsers or AccessList.SignedUsers)
                .Append(new Grant(owner, AccessList.FullControl))
        );

    private static BucketSettings With(BucketSettings settings, string name, XElement document) =>
        settings.With(name, SettingTable.Check(name, document, settings));

    private static XElement VersioningOf(string status) =>
        S3Xml.Element("VersioningConfiguration", S3Xml.Element("Status", status));
}
