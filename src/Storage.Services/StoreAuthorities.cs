using Storage.Cluster;
using Storage.Security;

namespace Storage.Services;

/// <summary>The certificate authorities that the cluster keeps with the keys of another S3 store.</summary>
internal static class StoreAuthorities
{
    /// <summary>Checks a request's field.</summary>
    /// <param name="pem">The field; empty or null for none.</param>
    /// <param name="endpoint">The store's URL.</param>
    /// <returns>What is to be stored; null for none.</returns>
    /// <exception cref="ServiceException">It holds no authorities, or the store is reached without TLS.</exception>
    public static string? Check(string? pem, string endpoint)
    {
        try
        {
            return string.IsNullOrEmpty(pem) ? null
                : endpoint.StartsWith("http:", StringComparison.OrdinalIgnoreCase)
                    ? throw new ServiceException(
                        ErrorCode.Invalid,
                        "--ca-file is for a store whose URL begins with https"
                    )
                : OutsideTrust.Check(pem, "ca_pem");
        }
        catch (FormatException e)
        {
            throw new ServiceException(ErrorCode.Invalid, e.Message);
        }
    }

    /// <summary>Refuses authorities while gateways may run that would not use them; called on the loop.</summary>
    /// <exception cref="ServiceException">There are some, and the upgrade is not finished.</exception>
    public static Task RequireLevelAsync(ServiceContext context, string? pem, CancellationToken cancellation) =>
        pem is null
            ? Task.CompletedTask
            : JobService.RequireLevelAsync(
                context,
                "stores with --ca-file",
                cancellation,
                FormatLevel.StoreAuthorities
            );
}
