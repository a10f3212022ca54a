using System.Text.Json;

namespace Storage.S3.Access;

/// <summary>Whom a statement of a policy is about.</summary>
internal sealed class PolicyPrincipals
{
    private readonly HashSet<string> _names;

    private PolicyPrincipals(IEnumerable<string> names, bool isException)
    {
        _names = names.ToHashSet(StringComparer.Ordinal);
        IsException = isException;
    }

    /// <summary>It is about everybody but those named.</summary>
    internal bool IsException { get; }

    internal bool IsEverybody => _names.Contains("*") && !IsException;

    internal static PolicyPrincipals Parse(JsonElement json, bool isException)
    {
        var names = new List<string>();
        if (json.ValueKind == JsonValueKind.String)
        {
            names.Add(
                json.GetString() == "*" ? "*" : throw PolicyDocument.Malformed("a Principal is '*' or an object")
            );
            return new PolicyPrincipals(names, isException);
        }

        foreach (JsonProperty property in json.EnumerateObject())
        {
            string[] texts = PolicyStatement.Texts(property);
            names.AddRange(
                property.Name switch
                {
                    "AWS" => texts.Select(Checked),
                    "CanonicalUser" => texts,
                    "Service" or "Federated" => texts.Select(text => $"{property.Name}:{text}"),
                    _ => throw PolicyDocument.Malformed($"there are no principals of the kind '{property.Name}'"),
                }
            );
        }

        return names.Count > 0
            ? new PolicyPrincipals(names, isException)
            : throw PolicyDocument.Malformed("a Principal is empty");
    }

    // A star gives nothing to services, or to whoever has an account with some provider; it does deny the latter.
    internal bool Include(PolicyQuestion question, bool isDenial) =>
        (
            (_names.Contains("*") && question.Caller.Service is null && (isDenial || question.Caller.Provider is null))
            || (question.OwnNamesOnly ? question.Caller.OwnNames : question.Caller.Names).Any(_names.Contains)
        ) != IsException;

    private static string Checked(string name)
    {
        string[] parts = name.Split(':');
        bool isArn =
            parts is ["arn", "aws", "iam" or "sts", "", _, var what]
            && (
                what == "root"
                || what.StartsWith("user/", StringComparison.Ordinal)
                || what.StartsWith("role/", StringComparison.Ordinal)
                || what.StartsWith("assumed-role/", StringComparison.Ordinal)
            );
        if (isArn)
        {
            // Ceph names sessions under iam. Taken as written, a denial would be accepted and never match.
            parts[2] = parts[5].StartsWith("assumed-role/", StringComparison.Ordinal) ? "sts" : "iam";
            return string.Join(':', parts);
        }

        return parts.Length == 1 && name.Length > 0
            ? name
            : throw PolicyDocument.Malformed($"'{name}' is no principal");
    }
}
