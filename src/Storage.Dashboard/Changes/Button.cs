using Storage.Coding;

namespace Storage.Dashboard;

/// <summary>One kind of change: who may ask for it, its form, and its work.</summary>
/// <param name="Verb">The command of <c>storage</c> that does the same. Forms name the button by it.</param>
/// <param name="Needs">Who may press it.</param>
/// <param name="Pattern">The command's arguments, in which <c>{name}</c> is a field of the form. If it begins with
/// <c>!</c>, the user has to confirm. <c>--flag?</c> counts only if the form has the checkbox <c>flag</c>, and
/// <c>--option={name}?</c> only if its field is filled in. The form may have several values for <c>{*name}</c>.</param>
/// <param name="Work">Calls a service or the monitors, and returns the text to show.</param>
internal sealed record Button(string Verb, Privilege Needs, string Pattern, Func<ChangeRun, Task<string>> Work)
{
    private static readonly Dictionary<string, Button> s_all = ClusterButtons
        .All.Concat(PoolButtons.All)
        .Concat(VolumeButtons.All)
        .Concat(NodeButtons.All)
        .Concat(ScheduleButtons.All)
        .Concat(BackupButtons.All)
        .Concat(MirrorButtons.All)
        .Concat(TargetButtons.All)
        .Concat(ShareButtons.All)
        .Concat(BucketButtons.All)
        .Concat(NotifyButtons.All)
        .Concat(FaultButtons.All)
        .ToDictionary(button => button.Verb);

    /// <summary>The limit that it counts against while it runs.</summary>
    public WorkKind Kind { get; init; } =
        Needs is Privilege.Volumes or Privilege.Buckets ? WorkKind.Data : WorkKind.Admin;

    /// <summary>What the confirmation says; null for the command's own description.</summary>
    public string? Warning { get; init; }

    /// <summary>Finds out what the change would hit, for the confirmation; null if the button does not tell.</summary>
    public Func<ChangeRun, Task<IEnumerable<string>>>? Stakes { get; init; }

    /// <summary>The command's name. It differs from <see cref="Verb"/> if a command has several buttons.</summary>
    public string Command { get; init; } = Verb;

    /// <summary>The command takes all values of <c>{*name}</c> at once; otherwise it runs once for each.</summary>
    public bool TakesList { get; init; }

    /// <summary>Viewers may learn only its first argument.</summary>
    public bool HasPrivateArguments { get; init; }

    /// <summary>The secret options that the command takes in another way, such as from a file, and what stands there in
    /// their place; that may be nothing.</summary>
    public (string Option, string Typed)[] Secrets { get; init; } = [];

    /// <summary>What stands in a command in place of one of its button's <see cref="Secrets"/>; else null.</summary>
    public static string? FindTyped(string verb, string option) =>
        s_all.GetValueOrDefault(verb)?.Secrets.FirstOrDefault(secret => secret.Option == option).Typed;

    /// <summary>Whether a button <see cref="HasPrivateArguments"/>.</summary>
    public static bool HidesArguments(string verb) => s_all.GetValueOrDefault(verb)?.HasPrivateArguments == true;

    /// <summary>Whether <c>storage rehearse</c> takes the command of a button.</summary>
    public static bool CanBeRehearsed(string verb) =>
        verb is "osd out" or "osd in" or "pool set redundancy" or "pool tier add" or "pool tier drain" or "pool rm";

    /// <summary>Whether the question before a button's change comes with a rehearsal.</summary>
    public static bool HasForecast(string verb) =>
        CanBeRehearsed(verb) || verb is "node maintenance enter" or "node rm";

    /// <summary>Whether a button is one that the user has to confirm.</summary>
    public static bool IsDangerous(string verb) => s_all.GetValueOrDefault(verb)?.Pattern.StartsWith('!') == true;

    /// <exception cref="OperatorException">There is no such button, or it needs fault injection.</exception>
    public static Button Find(string verb, bool takesFaults) =>
        s_all.TryGetValue(verb, out Button? button) && (takesFaults || !FaultButtons.All.Contains(button))
            ? button
            : throw new OperatorException("the dashboard has no such command.");

    /// <summary>What a command needs; one that the dashboard does not know is for administrators.</summary>
    public static Privilege NeedOf(string verb) =>
        verb is "volume export" or "volume import" ? Privilege.Volumes
        : s_all.TryGetValue(verb, out Button? button) ? button.Needs
        : Privilege.Admin;
}
