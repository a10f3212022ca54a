using System.Globalization;
using Storage.Contracts;
using Storage.S3.Kms;
using Storage.S3.Users;

namespace Storage.Services;

/// <summary>The keys with which S3 gateways encrypt objects (SSE-KMS).
/// Callers are operators, or have <c>s3 rw</c>.
/// Each refusal is a <see cref="ServiceException"/>.</summary>
public sealed class KmsKeyService
{
    private readonly S3Context _s3;

    internal KmsKeyService(S3Context s3) => _s3 = s3;

    private KeyService Keys => _s3.Admin.EncryptionKeys;

    /// <summary>Creates a key, or finds the one that has the id.</summary>
    public Task<KmsKey> CreateAsync(CreateKmsKeyRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                try
                {
                    return Describe(await Keys.CreateAsync(request.HasId ? request.Id : null, cancellation));
                }
                catch (S3AdminException refusal) when (refusal.Problem == S3AdminProblem.Exists && !request.Exclusive)
                {
                    return Describe((await Keys.DescribeAsync(request.Id, cancellation))!); // keys are never removed
                }
            },
            cancellation
        );

    /// <summary>Lists keys in the order of their ids.</summary>
    public Task<KmsKeyPage> ListAsync(ListKmsKeysRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                int size = Pages.SizeOf(request.PageSize);
                List<ServiceKey> read = await Keys.ListAsync(cancellation, S3Fields.After(request.PageToken))
                    .Take(size + 1)
                    .ToListAsync(cancellation);
                (IEnumerable<ServiceKey> keys, string next) = S3Fields.Page(read, size, key => key.Id);
                return new KmsKeyPage { Keys = { keys.Select(Describe) }, NextPageToken = next };
            },
            cancellation
        );

    /// <summary>Gives a key another secret for new objects.</summary>
    public Task<KmsKey> RotateAsync(RotateKmsKeyRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                int from = request.HasFromVersion ? request.FromVersion : int.MaxValue;
                return from > 0
                    ? Describe(await Keys.RotateAsync(Id(request.Id), cancellation, from))
                    : throw S3Fields.Invalid("a key's versions begin at 1.");
            },
            cancellation
        );

    /// <summary>Lets a key be used again.</summary>
    public Task<KmsKey> EnableAsync(EnableKmsKeyRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () => Describe(await Keys.EnableAsync(Id(request.Id), true, cancellation)),
            cancellation
        );

    /// <summary>Ends the use of a key: its objects cannot be read until it is enabled.</summary>
    public Task<KmsKey> DisableAsync(DisableKmsKeyRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                string id = Id(request.Id);
                await caller.BeforeAsync($"no object that is encrypted with the key {id} could be read or written");
                return Describe(await Keys.EnableAsync(id, false, cancellation));
            },
            cancellation
        );

    private static string Id(string text) => S3Fields.Name(text, "a key's id");

    private static KmsKey Describe(ServiceKey key) =>
        new()
        {
            Id = key.Id,
            Created = key.Created.ToString("yyyy-MM-ddTHH:mm:ss.FFFzzz", CultureInfo.InvariantCulture),
            Enabled = key.IsEnabled,
            Version = key.Version,
        };
}
