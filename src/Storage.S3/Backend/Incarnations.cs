using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Messaging;

namespace Storage.S3.Backend;

/// <summary>
/// Tells apart the accounts that have had one id. Removals of accounts are numbered from 1. An account's
/// <i>incarnation</i> is the number of the removal that freed its id, or 0 if it is the first with that id. Whatever
/// names an account keeps that number, and a policy keeps the count of removals, so an account that is made again
/// inherits nothing.
/// </summary>
/// <remarks>The omap of <c>removed-users</c> has <c>count</c> and <c>user:ID</c>, each with a decimal number. An entry
/// stays for good, because a grant in an object's access control list may do so too.</remarks>
internal sealed class Incarnations(Pool pool)
{
    internal const string ObjectName = "removed-users";

    private static readonly byte[] s_count = "count"u8.ToArray();

    /// <summary>An account as a word that no other incarnation of it has.</summary>
    internal static string NameOf(string account, long incarnation) =>
        incarnation == 0 ? account : string.Create(CultureInfo.InvariantCulture, $"{account}#{incarnation}");

    /// <summary>How many accounts have been removed.</summary>
    internal async ValueTask<long> CountAsync(CancellationToken cancellation) =>
        NumberOf(await pool.GetOmapAsync(ObjectName, s_count, cancellation));

    /// <summary>The incarnation that the next account with an id gets.</summary>
    internal async ValueTask<long> FindNextAsync(string account, CancellationToken cancellation) =>
        NumberOf(await pool.GetOmapAsync(ObjectName, KeyOf(account), cancellation));

    /// <summary>Numbers the removal of an account. Doing that twice only skips a number.</summary>
    internal async ValueTask EndAsync(string account, CancellationToken cancellation)
    {
        PoolResult result;
        do
        {
            byte[]? before = await pool.GetOmapAsync(ObjectName, s_count, cancellation);
            byte[] after = Encoding.ASCII.GetBytes((NumberOf(before) + 1).ToString(CultureInfo.InvariantCulture));
            ObjectOperation operation = new ObjectOperation()
                .Add(OperationCode.CompareOmap, key: s_count, value: before)
                .Add(OperationCode.SetOmap, key: s_count, value: after)
                .Add(OperationCode.SetOmap, key: KeyOf(account), value: after);
            result = await pool.ExecuteAsync(ObjectName, operation, cancellation, evenIfFull: true);
        } while (result.Code == ResultCode.GuardFailed);
        result.ThrowUnlessOk(ObjectName);
    }

    private static long NumberOf(byte[]? value) => value is null ? 0 : long.Parse(value, CultureInfo.InvariantCulture);

    private static byte[] KeyOf(string account) => Encoding.UTF8.GetBytes("user:" + account);
}
