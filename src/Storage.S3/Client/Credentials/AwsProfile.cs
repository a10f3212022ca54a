namespace Storage.S3Client.Credentials;

/// <summary>
/// Finds keys, region and endpoint of another store where the AWS CLI finds them: in the environment, then in the
/// profile <c>$AWS_PROFILE</c> (or <c>default</c>) of the credentials file, then in that of the config file. It asks no
/// server, so roles, single sign-on and a cloud's metadata service need a <c>credential_process</c>.
/// </summary>
public sealed class AwsProfile
{
    private const string AccessKey = "aws_access_key_id";
    private const string SecretKey = "aws_secret_access_key";
    private const string Process = "credential_process";
    private static readonly string[] s_unsupported = ["role_arn", "sso_session", "sso_start_url", "login_session"];

    private readonly Func<string, string?> _environment;
    private readonly bool _isFileNamed;
    private readonly string _path;
    private readonly Lazy<ProfileFile> _credentials;
    private readonly Lazy<ProfileFile[]> _configs;

    /// <summary>Prepares to read; files are read once, when a setting is not in the environment.</summary>
    /// <param name="file">A credentials file that the user named, whose keys count instead of the environment's; or
    /// null.</param>
    /// <param name="environment">Reads a variable; null for the process's own environment.</param>
    public AwsProfile(string? file, Func<string, string?>? environment = null)
    {
        _environment = environment ?? Environment.GetEnvironmentVariable;
        _isFileNamed = file is not null;
        string home = Variable("HOME") ?? Environment.GetFolderPath(Environment.SpecialFolder.UserProfile);
        _path = file ?? PathIn("AWS_SHARED_CREDENTIALS_FILE") ?? Path.Combine(home, ".aws", "credentials");
        _credentials = new(() =>
            !_isFileNamed || Path.Exists(_path)
                ? ProfileFile.Read(_path)
                : throw new StoreException($"there is no file {_path} with the store's keys")
        );

        // A file of another name may lie in a folder such as /tmp, whose "config" could be anybody's.
        string own = Path.Combine(home, ".aws", "config");
        string[] configs =
            PathIn("AWS_CONFIG_FILE") is { } config ? [config]
            : IsOfAwsCli ? [Path.Combine(Path.GetDirectoryName(_path)!, "config"), own]
            : [own];
        _configs = new(() => [.. configs.Distinct().Where(File.Exists).Select(ProfileFile.Read)]);

        string? PathIn(string variable) =>
            Variable(variable) is ['~', '/', .. var rest] ? Path.Combine(home, rest) : Variable(variable);
    }

    private bool IsOfAwsCli => Path.GetFileName(_path) == "credentials";

    private string? WantedName => Variable("AWS_PROFILE") ?? Variable("AWS_DEFAULT_PROFILE");

    private string[] NamesWithKeys => [.. _credentials.Value.Sections.Where(one => HasKeys(_credentials.Value, one))];

    // A file that was written for one store often has no heading, or a single profile with a name of its own.
    private string Name =>
        _isFileNamed && NamesWithKeys is [var only] && (WantedName is null || only == ProfileFile.NoHeading)
            ? only
            : WantedName ?? "default";

    /// <summary>The region; <c>us-east-1</c> if none is set.</summary>
    /// <exception cref="StoreException">A file cannot be read.</exception>
    public string FindRegion() =>
        Variable("AWS_REGION") ?? Variable("AWS_DEFAULT_REGION") ?? Setting("region") ?? "us-east-1";

    /// <summary>The address of a bucket.</summary>
    /// <param name="bucket">Its name.</param>
    /// <param name="endpoint">The store's URL; null for the configured one, or else AWS.</param>
    /// <exception cref="StoreException">The endpoint or the region makes no sense, or a file cannot be
    /// read.</exception>
    public BucketAddress FindAddress(string bucket, string? endpoint)
    {
        string region = FindRegion();
        if ((endpoint ?? FindEndpoint()) is { } text)
        {
            return Uri.TryCreate(text, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https"
                ? new BucketAddress(url, bucket, region)
                : throw new StoreException($"'{text}' is no URL of a store: write http://HOST:PORT or https://HOST");
        }

        if (bucket.EndsWith("--x-s3", StringComparison.Ordinal))
        {
            throw new StoreException($"{bucket} is a directory bucket: use a general purpose bucket");
        }

        return BucketAddress.IsHostLabel(region)
            ? new BucketAddress(null, bucket, region)
            {
                UsesFips = IsOn("use_fips_endpoint"),
                UsesDualStack = IsOn("use_dualstack_endpoint"),
            }
            : throw new StoreException($"'{region}' is no region of AWS: write one such as eu-central-1");
    }

    /// <summary>The keys.</summary>
    /// <param name="time">Tells when temporary keys have to be renewed.</param>
    /// <exception cref="StoreException">There are none; the message says where to put them.</exception>
    public IKeySource FindKeys(TimeProvider time)
    {
        if (!_isFileNamed && Variable("AWS_ACCESS_KEY_ID") is { } id && Variable("AWS_SECRET_ACCESS_KEY") is { } key)
        {
            return StoreKeys.Checked(id, key, Variable("AWS_SESSION_TOKEN"), "the environment");
        }

        string name = Name;

        // A named file that lacks the keys is a mistake, which keys from elsewhere would hide.
        foreach (ProfileFile file in _isFileNamed && !IsOfAwsCli ? [_credentials.Value] : Files())
        {
            // Keys beside a role only serve to take it: using them as they are would act as somebody else.
            if (Array.Find(s_unsupported, one => file.Find(name, one) is not null) is { } unsupported)
            {
                throw new StoreException(
                    $"the profile '{name}' has {unsupported}, which is not supported: use a second profile with "
                        + $"'{Process} = aws configure export-credentials --profile {name}'"
                );
            }

            if (file.Find(name, AccessKey) is { } access && file.Find(name, SecretKey) is { } secret)
            {
                string? token = file.Find(name, "aws_session_token") ?? file.Find(name, "aws_security_token");
                return StoreKeys.Checked(access, secret, token, _path);
            }

            if (file.Find(name, Process) is { } command)
            {
                return new ProcessKeys(command, time);
            }
        }

        string[] others = NamesWithKeys;
        throw new StoreException(
            !Path.Exists(_path)
                ? $"there are no keys for the store: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write {_path}"
                : $"{_path} has no keys for the profile '{name}': "
                    + (
                        others.Length > 0
                            ? $"set AWS_PROFILE to one of {string.Join(", ", others)}"
                            : $"it needs lines '{AccessKey} = …' and '{SecretKey} = …' below '[{name}]'"
                    )
        );
    }

    private static bool HasKeys(ProfileFile file, string section) =>
        (file.Find(section, AccessKey) is not null && file.Find(section, SecretKey) is not null)
        || file.Find(section, Process) is not null;

    /// <summary>The configured URL of the store; null for AWS.</summary>
    /// <exception cref="StoreException">A file cannot be read.</exception>
    public string? FindEndpoint() =>
        Variable("AWS_ENDPOINT_URL_S3")
        ?? Variable("AWS_ENDPOINT_URL")
        ?? (
            IsOn("ignore_configured_endpoint_urls")
                ? null
                : Files()
                    .Select(file => file.Find($"services {Setting("services")}", "s3.endpoint_url"))
                    .FirstOrDefault(url => url is not null)
                    ?? Setting("endpoint_url")
        );

    private IEnumerable<ProfileFile> Files()
    {
        yield return _credentials.Value;
        foreach (ProfileFile config in _configs.Value)
        {
            yield return config;
        }
    }

    private string? Setting(string name) =>
        Files()
            .Select(file =>
                file.Find(Name, name)
                ?? (Name == ProfileFile.NoHeading ? file.Find(WantedName ?? "default", name) : null)
            )
            .FirstOrDefault(value => value is not null);

    private bool IsOn(string name) =>
        bool.TryParse(Variable("AWS_" + name.ToUpperInvariant()) ?? Setting(name), out bool value) && value;

    // A script with Windows line ends leaves a carriage return at the end of each value.
    private string? Variable(string name) => _environment(name)?.Trim() is { Length: > 0 } value ? value : null;
}
