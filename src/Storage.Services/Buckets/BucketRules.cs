using Storage.Contracts;

namespace Storage.Services;

/// <summary>Makes lifecycle rules of what a user has typed.</summary>
public static class BucketRules
{
    /// <summary>Says which keys a rule is about.</summary>
    public static string ScopeOf(BucketRule rule) =>
        rule.Prefix is "" ? "all keys" : $"the keys that begin with '{rule.Prefix}'";

    /// <summary>Makes a rule without the parts that are null. <see cref="BucketService"/> checks it.</summary>
    public static BucketRule Of(string id, string? prefix, int? expireDays, int? oldVersionDays, int? uploadDays)
    {
        var rule = new BucketRule { Id = id, Prefix = prefix ?? "" };
        if (expireDays is { } expire)
        {
            rule.ExpireDays = expire;
        }

        if (oldVersionDays is { } versions)
        {
            rule.OldVersionDays = versions;
        }

        if (uploadDays is { } uploads)
        {
            rule.UploadDays = uploads;
        }

        return rule;
    }
}
