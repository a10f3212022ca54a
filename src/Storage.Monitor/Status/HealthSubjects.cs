namespace Storage.Monitor.Status;

/// <summary>
/// Tells which thing a line of a health check is about. Each line names its thing first, and then says how it is now.
/// So the subject is the line up to the first name, as in <c>osd.3</c>, <c>pool 'vms'</c> or <c>pg 1.2f</c>, or else up
/// to the first figure. It stays the same while sizes, times and states change.
/// </summary>
internal static class HealthSubjects
{
    // After these words a number is a name.
    private static readonly string[] s_kinds = ["pg", "job", "device", "host", "bucket", "schedule", "pool", "volume"];

    /// <summary>The beginning of a line that names its thing.</summary>
    public static string Of(string line)
    {
        // Each retry of a piece of work is another job, so the work is the thing: job 1-a (backup vms/db to far): why
        if (
            line.Split(' ', 3) is ["job", _, ['(', ..] rest]
            && rest.IndexOf("): ", StringComparison.Ordinal) is > 0 and var end
        )
        {
            return $"job {rest[..(end + 1)]}";
        }

        string[] words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        int count = 0;
        while (count < words.Length)
        {
            string word = words[count];
            if (count > 0 && (word[0] == '(' || (char.IsAsciiDigit(word[0]) && !s_kinds.Contains(words[count - 1]))))
            {
                break;
            }

            count++;
            if (word.AsSpan().ContainsAny("./':,"))
            {
                break;
            }
        }

        return string.Join(' ', words, 0, count).TrimEnd(':', ',');
    }
}
