namespace Storage.Dashboard;

/// <summary>An entry of the menu. It leads to the first of its pages, and those lead to each other by tabs.</summary>
internal sealed record MenuEntry(string Name, params (string Path, string Name)[] Pages);

/// <summary>The order of the cluster's pages.</summary>
internal static class SiteMap
{
    public static IReadOnlyList<MenuEntry> Entries { get; } =
    [
        new("Overview", ("/", "Overview"), ("/usage", "Usage")),
        new("Alerts", ("/alerts", "Alerts"), ("/notifications", "Notifications")),
        new("Nodes", ("/nodes", "Nodes"), ("/osds", "OSDs"), ("/rehearse", "Rehearse"), ("/faults", "Faults")),
        new("Pools", ("/pools", "Pools"), ("/pgs", "Placement groups")),
        new("Volumes", ("/volumes", "Volumes"), ("/shares", "Shares"), ("/targets", "Targets")),
        new("Buckets", ("/buckets", "Buckets"), ("/s3-users", "Users of S3")),
        new(
            "Protection",
            ("/protection", "Last copies"),
            ("/schedules", "Schedules"),
            ("/backups", "Backups"),
            ("/mirrors", "Mirrors")
        ),
        new("Jobs", ("/jobs", "Jobs")),
        new("Logs", ("/log", "Log"), ("/audit", "Audit log")),
        new("Settings", ("/settings", "Settings"), ("/users", "Users and rights"), ("/api", "API")),
        new("Manual", (Manual.Home, "Manual")),
    ];

    /// <summary>The entry that has a page of a name; null if none has.</summary>
    public static MenuEntry? EntryOf(string page) =>
        Entries.FirstOrDefault(entry => entry.Pages.Any(one => one.Name == page));
}
