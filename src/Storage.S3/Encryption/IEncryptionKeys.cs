using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Encryption;

/// <summary>What the code of objects needs from the key service (KMS). Safe for concurrent use.</summary>
internal interface IEncryptionKeys
{
    /// <summary>The key that new data is to be encrypted with.</summary>
    /// <param name="id">Its id or ARN; null for the default key.</param>
    /// <param name="readsAnew">Whether a rotation of the last 10 seconds counts too.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">There is no such key, or it is disabled.</exception>
    ValueTask<Protection> OfNewAsync(string? id, bool readsAnew, CancellationToken cancellation);

    /// <summary>The secret that data was encrypted with.</summary>
    /// <exception cref="S3Exception">There is no such key, or it is disabled.</exception>
    ValueTask<byte[]> OpenAsync(EncryptionRecord kind, CancellationToken cancellation);
}
