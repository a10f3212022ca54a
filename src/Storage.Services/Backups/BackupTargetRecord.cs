using Storage.Backup;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.S3Client;
using Storage.S3Client.Credentials;
using Storage.Wire;

namespace Storage.Services;

/// <summary>
/// A backup target as the cluster stores it, with its secrets.
/// <code>
/// version u8 (1 or 2), url, endpoint, region, access key, secret key, passphrase in Base64 (texts), read-only u8,
/// count u16 and texts of the places that may use it, and in version 2 the authorities as PEM (text)
/// </code>
/// </summary>
/// <param name="Name">Its name, which is the key of the stored value.</param>
/// <param name="Url"><c>s3://BUCKET</c> or <c>s3://BUCKET/PREFIX</c>.</param>
/// <param name="Endpoint">The store's URL; empty for AWS.</param>
/// <param name="Region">The region that signatures name.</param>
/// <param name="Keys">The store's keys.</param>
/// <param name="Passphrase">The passphrase of the backups; null if they are not encrypted.</param>
/// <param name="IsReadOnly">It serves only restores and imports.</param>
/// <param name="Allowed">Each <c>POOL</c> or <c>POOL/NAMESPACE</c> whose tenants may use it, sorted. With
/// <c>:restore</c> behind it they may only read.</param>
internal sealed record BackupTargetRecord(
    string Name,
    string Url,
    string Endpoint,
    string Region,
    StoreKeys Keys,
    byte[]? Passphrase,
    bool IsReadOnly,
    IReadOnlyList<string> Allowed
)
{
    private const string OnlyRestore = ":restore";
    private const byte FormatVersion = 2;
    private const byte VersionWithoutAuthorities = 1;
    private const int LongestText = 1024;
    private const int LongestPassphrase = 8192;
    private const int MostPlaces = 1000;

    /// <summary>The authorities that vouch for the store, as PEM; null for those of the system.</summary>
    public string? CaPem { get; init; }

    /// <summary>Checks a request's fields.</summary>
    /// <exception cref="ServiceException">One is out of range.</exception>
    public static BackupTargetRecord From(AddBackupTargetRequest request)
    {
        CheckName(request.Name);
        Expect(
            IsText(request.Url) && request.Url.Length <= 512,
            "url has 1 to 512 characters: BUCKET or BUCKET/PREFIX"
        );
        Expect(
            IsText(request.AccessKey) && IsText(request.SecretKey) && request.AccessKey.All(char.IsAscii),
            $"access_key and secret_key have 1 to {LongestText} characters, and no control characters"
        );
        Expect(
            request.Endpoint.Length == 0
                || (
                    IsText(request.Endpoint)
                    && Uri.TryCreate(request.Endpoint, UriKind.Absolute, out Uri? address)
                    && address is { Scheme: "http" or "https", UserInfo: "", Query: "", Fragment: "" }
                ),
            "endpoint is no URL of a store: write http://HOST:PORT or https://HOST"
        );
        string region = request.Region.Length == 0 ? "us-east-1" : request.Region;
        Expect(RegionNames.IsValid(region), $"region has up to {RegionNames.Longest} letters, digits, '-' or '_'");
        Expect(request.Passphrase.Length <= LongestPassphrase, $"passphrase has up to {LongestPassphrase} bytes");
        Expect(request.Allow.Count <= MostPlaces, $"allow has up to {MostPlaces} entries");
        string[] path = (request.Url.StartsWith("s3://", StringComparison.Ordinal) ? request.Url[5..] : request.Url)
            .TrimEnd('/')
            .Split('/');
        Expect(
            VolumeName.IsValidPart(path[0]) && path.All(part => part is not ("" or "." or "..")),
            "url names no bucket: write BUCKET or BUCKET/PREFIX, and give the store's address as the endpoint"
        );
        return new BackupTargetRecord(
            request.Name,
            "s3://" + string.Join('/', path),
            request.Endpoint.TrimEnd('/'),
            region,
            new StoreKeys(request.AccessKey, request.SecretKey),
            request.Passphrase.IsEmpty ? null : request.Passphrase.ToByteArray(),
            request.ReadOnly,
            [
                .. request
                    .Allow.Select(text => PlaceOf(text) + (IsForRestores(text) ? OnlyRestore : ""))
                    .Distinct()
                    .Order(StringComparer.Ordinal),
            ]
        )
        {
            CaPem = StoreAuthorities.Check(request.CaPem, request.Endpoint),
        };

        static bool IsText(string text) => text.Length is > 0 and <= LongestText && !text.Any(char.IsControl);
    }

    /// <exception cref="ServiceException">The text cannot be a target's name.</exception>
    public static void CheckName(string name) =>
        Expect(
            VolumeName.IsValidPart(name),
            $"a target's name has 1 to {VolumeName.LongestPart} letters, digits, '.', '-' or '_'; "
                + "'storage volume backup target ls' shows the targets"
        );

    /// <exception cref="MalformedDataException">The value is damaged, or of a later format.</exception>
    public static BackupTargetRecord Decode(string name, byte[] value)
    {
        var reader = new WireReader(value);
        byte version = reader.ReadVersion(FormatVersion, $"backup target {name}");
        var request = new AddBackupTargetRequest
        {
            Name = name,
            Url = reader.ReadString(),
            Endpoint = reader.ReadString(),
            Region = reader.ReadString(),
            AccessKey = reader.ReadString(),
            SecretKey = reader.ReadString(),
        };
        try
        {
            request.Passphrase = Google.Protobuf.ByteString.FromBase64(reader.ReadString());
            request.ReadOnly = reader.ReadByte() != 0;
            for (int count = reader.ReadUInt16(); count > 0; count--)
            {
                request.Allow.Add(reader.ReadString());
            }

            request.CaPem = version > VersionWithoutAuthorities ? reader.ReadString() : "";
            return From(request);
        }
        catch (Exception e) when (e is ServiceException or FormatException)
        {
            throw new MalformedDataException($"backup target {name} is damaged: {e.Message}");
        }
    }

    public byte[] Encode()
    {
        var writer = new WireWriter(256);
        writer.WriteByte(CaPem is null ? VersionWithoutAuthorities : FormatVersion);
        foreach (string text in (string[])[Url, Endpoint, Region, Keys.AccessKey, Keys.SecretKey])
        {
            writer.WriteString(text);
        }

        writer.WriteString(Convert.ToBase64String(Passphrase ?? []));
        writer.WriteByte(IsReadOnly ? (byte)1 : (byte)0);
        writer.WriteUInt16((ushort)Allowed.Count);
        foreach (string place in Allowed)
        {
            writer.WriteString(place);
        }

        if (CaPem is not null)
        {
            writer.WriteString(CaPem);
        }

        return writer.ToArray();
    }

    /// <summary>Whether the tenants of a pool or namespace have an access to their backups in it.</summary>
    public bool IsOpenTo(BackupPlace place, Access access) =>
        Allowed.Contains(place.Pool)
        || Allowed.Contains(place.ToString())
        || (
            access == Access.Read
            && (Allowed.Contains(place.Pool + OnlyRestore) || Allowed.Contains(place + OnlyRestore))
        );

    /// <summary>The same target for other places, each with the access that it had; null drops a place.</summary>
    public BackupTargetRecord WithPlaces(Func<BackupPlace, BackupPlace?> change) =>
        this with
        {
            Allowed =
            [
                .. Allowed
                    .Select(text =>
                        change(PlaceOf(text)) is { } place ? place + (IsForRestores(text) ? OnlyRestore : "") : null
                    )
                    .OfType<string>()
                    .Distinct()
                    .Order(StringComparer.Ordinal),
            ],
        };

    /// <summary>Whether an entry of <see cref="Allowed"/> lets tenants only read.</summary>
    public static bool IsForRestores(string allowed) => allowed.EndsWith(OnlyRestore, StringComparison.Ordinal);

    /// <summary>The pool or namespace of an entry of <see cref="Allowed"/>.</summary>
    /// <exception cref="ServiceException">It names none.</exception>
    public static BackupPlace PlaceOf(string allowed)
    {
        string place = IsForRestores(allowed) ? allowed[..^OnlyRestore.Length] : allowed;
        Expect(!place.Contains(':'), $"allow takes POOL or POOL/NAMESPACE, and behind it nothing or '{OnlyRestore}'");
        return BackupPlace.Parse(place);
    }

    /// <summary>Opens its bucket; nothing is sent yet.</summary>
    /// <param name="policy">Time limits and attempts.</param>
    /// <param name="notice">Hears why requests are being repeated; or null.</param>
    /// <param name="hidesStore">Errors name the target, and neither its store nor its bucket.</param>
    /// <param name="retrying">Hears why a request keeps failing, and null once the store answers; or null.</param>
    public S3Bucket Open(
        RetryPolicy policy,
        Action<string>? notice,
        bool hidesStore = false,
        Action<string?>? retrying = null
    )
    {
        (string bucket, string prefix) = S3Bucket.SplitPlace(Url);
        var address = new BucketAddress(Endpoint.Length == 0 ? null : new Uri(Endpoint), bucket, Region)
        {
            CaPem = CaPem,
        };
        return new S3Bucket(address, prefix, Keys, policy, notice)
        {
            Alias = hidesStore ? $"backup target {Name}" : null,
            Inquiry = $"storage volume backup ls --target {Name}",
            Retrying = retrying,
        };
    }

    /// <summary>What callers may see of it.</summary>
    public BackupTarget Describe(bool forOperator)
    {
        var shown = new BackupTarget
        {
            Name = Name,
            Encrypted = Passphrase is not null,
            ReadOnly = IsReadOnly,
        };
        if (forOperator)
        {
            (shown.Url, shown.Endpoint, shown.Region, shown.AccessKey) = (Url, Endpoint, Region, Keys.AccessKey);
            shown.Allow.AddRange(Allowed);
        }

        return shown;
    }

    private static void Expect(bool condition, string message)
    {
        if (!condition)
        {
            throw new ServiceException(ErrorCode.Invalid, message);
        }
    }
}
