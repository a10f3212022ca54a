using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Storage.Cluster;
using Storage.Coding;
using Storage.Reactor.Files;

namespace Storage.Security;

/// <summary>
/// The files of an identity, beside <c>cluster.json</c>; named so that QEMU and libnbd take the folder as it is.
/// Properties are what was read last, and may be asked on any thread; methods block.
/// </summary>
public sealed class IdentityFolder
{
    /// <summary>The certificates of the trusted authorities.</summary>
    public const string TrustName = "ca-cert.pem";

    /// <summary>Certificate and private key in one file, so that they are replaced together.</summary>
    public const string IdentityName = "identity.pem";

    private const string AuthorityName = "authority-key.pem";
    private const string NextKeyName = "next-key.pem";
    private const string PlainName = "allow-plain";

    private readonly Lock _lock = new();
    private volatile Credentials? _current;
    private volatile bool _isMixed;
    private (string Identity, string Trust)? _read;
    private (string Text, string[] Fingerprints)? _held;

    /// <summary>Reads a folder, which may have no identity.</summary>
    /// <param name="path">The folder.</param>
    /// <exception cref="IOException">Its identity is damaged, or not for this user to read.</exception>
    public IdentityFolder(string path)
    {
        Folder = path;
        Reload();
    }

    /// <summary>Where it is.</summary>
    public string Folder { get; }

    /// <summary>The identity; null as long as there is none.</summary>
    public Credentials? Current => _current;

    /// <summary>Whether peers need not prove anything: without an identity, and while the cluster is being made secure.
    /// A file says so and not the map, which is old or missing at a start.</summary>
    public bool AllowsPlain => _current is null || _isMixed;

    /// <summary>Whether the authority's key is here, as on a monitor's machine.</summary>
    public bool HoldsAuthority => File.Exists(PathOf(AuthorityName));

    /// <summary>Reads the files again.</summary>
    /// <exception cref="IOException">They are damaged or gone; what was read before stays.</exception>
    public void Reload()
    {
        lock (_lock)
        {
            if (_current is null && !File.Exists(PathOf(IdentityName)))
            {
                return;
            }

            _isMixed = File.Exists(PathOf(PlainName));
            (string Identity, string Trust) texts = (Read(IdentityName, text => text), Read(TrustName, text => text));
            if (texts != _read)
            {
                Trust trust = Read(TrustName, Trust.FromPem);
                _current = Read(IdentityName, text => new Credentials(text, trust));
                _read = texts;
            }
        }
    }

    /// <summary>A new key to be certified. It is durable before the cluster hears of it, and the same until
    /// <see cref="Install"/>: an interrupted command can be repeated.</summary>
    /// <returns>The key.</returns>
    public ECDsa NextKey()
    {
        Directory.CreateDirectory(Folder);
        using IDisposable alone = WholeFile.Hold(Folder);
        ECDsa key = Authority.NewKey();
        if (File.Exists(PathOf(NextKeyName)))
        {
            key.ImportFromPem(Read(NextKeyName, text => text));
        }
        else
        {
            Write(NextKeyName, key.ExportPkcs8PrivateKeyPem() + "\n");
        }

        return key;
    }

    /// <summary>Makes <see cref="NextKey"/> the identity's key. Durable.</summary>
    /// <param name="key">The key.</param>
    /// <param name="certificate">Its certificate, DER.</param>
    /// <param name="trust">The authorities that it believes from now on.</param>
    /// <param name="isMixed">Not all of the cluster has identities yet.</param>
    public void Install(ECDsa key, byte[] certificate, Trust trust, bool isMixed)
    {
        using IDisposable alone = WholeFile.Hold(Folder);
        WriteTrust(trust);
        if (isMixed)
        {
            Write(PlainName, "Goes by itself after 'storage cluster secure --finish'.\n", ownerOnly: false);
        }

        WriteIdentity(certificate, key);
        File.Delete(PathOf(NextKeyName));
    }

    /// <summary>Tries whether the folder can take another file of the identity's size.</summary>
    /// <exception cref="IOException">It cannot, as on a full disk.</exception>
    public void ExpectRoom()
    {
        const string TrialName = "identity.trial";
        using IDisposable alone = WholeFile.Hold(Folder);
        Write(TrialName, new string('x', 4096));
        File.Delete(PathOf(TrialName));
    }

    /// <summary>Takes a new certificate, unless the key was rotated meanwhile. Durable.</summary>
    /// <param name="certificate">DER.</param>
    /// <param name="trust">The authorities that the cluster trusted when it made the certificate; null if the first one
    /// was never replaced.</param>
    public void Renew(byte[] certificate, Trust? trust = null)
    {
        using IDisposable alone = WholeFile.Hold(Folder);
        Reload();

        // Two processes share this folder. The first gets a certificate of the old authority, and is slow. The second
        // gets one of the new authority, and confirms that. The first must not put the old one back.
        if (trust?.Step < _current?.Trust.Step || (trust is null && _current?.Trust.Step > 0))
        {
            return;
        }

        if (trust is not null && trust.ToPem() != _current?.Trust.ToPem())
        {
            WriteTrust(trust); // first, so that a crash leaves no certificate without its authority
            Reload();
        }

        KeepKeys([]);
        using X509Certificate2 next = X509CertificateLoader.LoadCertificate(certificate);
        if (_current is { } current && PeerCertificate.Of(next).Principal.Key == current.Own.Principal.Key)
        {
            using ECDsa key = current.OpenKey();
            WriteIdentity(certificate, key);
        }
    }

    /// <summary>Ends <see cref="AllowsPlain"/> for good.</summary>
    public void RefusePlain()
    {
        File.Delete(PathOf(PlainName));
        WholeFile.SyncFolder(Folder);
        Reload();
    }

    /// <summary>Reads the authorities' keys: one, or two during a replacement.</summary>
    /// <returns>The oldest first; none if they are not here.</returns>
    public Authority[] ReadAuthorities() => HoldsAuthority ? Read(AuthorityName, Authority.AllFromPem) : [];

    /// <summary>Whether the key of an authority is here. A monitor asks every second, so the file is parsed only when
    /// its text has changed.</summary>
    /// <exception cref="IOException">The file is damaged, or not for this user to read.</exception>
    public bool HoldsKeyOf(string fingerprint) =>
        HoldsAuthority && Read(AuthorityName, FingerprintsIn).Contains(fingerprint);

    /// <summary>Reads one authority's key.</summary>
    /// <returns>Null if it is not here.</returns>
    public Authority? FindAuthority(string? fingerprint) =>
        ReadAuthorities().FirstOrDefault(authority => authority.Fingerprint == fingerprint);

    /// <summary>Keeps authorities' keys beside those that are here, unless the cluster has dropped them.
    /// Durable.</summary>
    /// <param name="authorities">The authorities.</param>
    public void Keep(params Authority[] authorities)
    {
        using IDisposable alone = WholeFile.Hold(Folder);
        Reload();
        KeepKeys(authorities);
    }

    private string[] FingerprintsIn(string text)
    {
        lock (_lock)
        {
            if (_held?.Text != text)
            {
                _held = (text, [.. Authority.AllFromPem(text).Select(authority => authority.Fingerprint)]);
            }

            return _held.Value.Fingerprints;
        }
    }

    private void KeepKeys(Authority[] more)
    {
        Authority[] held = ReadAuthorities();
        Authority[] wanted = [.. held.UnionBy(more, one => one.Fingerprint).Where(IsNeeded).OrderBy(one => one.Number)];
        if (wanted.SequenceEqual(held))
        {
            return;
        }

        if (wanted.Length > 0)
        {
            Write(AuthorityName, Authority.ToPem(wanted));
        }
        else
        {
            File.Delete(PathOf(AuthorityName));
            WholeFile.SyncFolder(Folder);
        }
    }

    // A new authority's key may arrive before this folder has heard of that authority.
    private bool IsNeeded(Authority authority) =>
        _current?.Trust is not { Step: > 0 } trust
        || authority.Number > AuthorityReplacement.NewestNumberAt(trust.Step)
        || trust.Fingerprints.Contains(authority.Fingerprint);

    private void WriteTrust(Trust trust) => WholeFile.Publish(PathOf(TrustName), Encoding.UTF8.GetBytes(trust.ToPem()));

    private void WriteIdentity(byte[] certificate, ECDsa key)
    {
        foreach (string link in (string[])[PathOf("client-cert.pem"), PathOf("client-key.pem")])
        {
            if (new FileInfo(link).LinkTarget != IdentityName)
            {
                File.Delete(link); // copying the folder may have made a file of it
                File.CreateSymbolicLink(link, IdentityName);
            }
        }

        Write(IdentityName, Credentials.ToPem(certificate, key));
        Reload();
    }

    private T Read<T>(string name, Func<string, T> parse)
    {
        try
        {
            return parse(Encoding.UTF8.GetString(UserText.ToUtf8(UserText.ReadFile(PathOf(name))).Span));
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw new IOException($"{PathOf(name)} is damaged ({e.Message}); 'storage auth rotate' makes a new one", e);
        }
        catch (UnauthorizedAccessException e)
        {
            throw new IOException($"this user may not read {PathOf(name)}: be root, or use an identity of your own", e);
        }
    }

    private void Write(string name, string text, bool ownerOnly = true) =>
        WholeFile.Replace(PathOf(name), Encoding.UTF8.GetBytes(text), ownerOnly);

    private string PathOf(string name) => Path.Combine(Folder, name);
}
