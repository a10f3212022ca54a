using Google.Protobuf.Collections;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Lets a list over several pools say which of them it could not read.</summary>
internal static class UnreadPools
{
    /// <summary>Names those pools in a page's <c>unread_pools</c>, and in a warning each.</summary>
    public static void Report(this Caller caller, IEnumerable<string> pools, RepeatedField<string> inPage)
    {
        foreach (string pool in pools)
        {
            inPage.Add(pool);
            caller.Warn(PoolRound.LeftOut(pool));
        }
    }
}
