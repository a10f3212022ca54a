using System.Collections.Immutable;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>What a volume or a snapshot holds.</summary>
/// <param name="Bytes">What a guest reads. The array is never changed.</param>
/// <param name="Passphrases">The files whose content opens it; none if it is not encrypted.</param>
internal sealed record VolumeImage(byte[] Bytes, ImmutableList<string> Passphrases)
{
    public bool IsEncrypted => !Passphrases.IsEmpty;

    public VolumeImage Resized(int size)
    {
        byte[] bytes = new byte[size];
        Bytes.AsSpan(0, Math.Min(size, Bytes.Length)).CopyTo(bytes);
        return this with { Bytes = bytes };
    }
}

/// <summary>What the model expects of one volume.</summary>
internal sealed record VolumeState(VolumeImage Head)
{
    /// <summary>Stays the same through renames, moves and the trash.</summary>
    public object Identity { get; init; } = new();

    public ImmutableSortedDictionary<string, VolumeImage> Snapshots { get; init; } =
        ImmutableSortedDictionary.Create<string, VolumeImage>(StringComparer.Ordinal);

    /// <summary>It has had snapshots, which backups or clones may still keep.</summary>
    public bool HasPast { get; init; }

    public bool IsInGroup { get; init; }

    public bool IsMirrored { get; init; }

    public bool IsInTrash { get; init; }

    public bool HasCache { get; init; }

    public VolumeState WithSnapshot(string name) =>
        this with
        {
            Snapshots = Snapshots.SetItem(name, Head),
            HasPast = true,
        };
}

/// <summary>All volumes of the model, by their names.</summary>
internal sealed record VolumeWorld(ImmutableSortedDictionary<string, VolumeState> Volumes)
{
    public static VolumeWorld Empty { get; } =
        new(ImmutableSortedDictionary.Create<string, VolumeState>(StringComparer.Ordinal));

    /// <summary>The volume of that name, unless it is in the trash.</summary>
    public VolumeState? Find(string name) =>
        Volumes.GetValueOrDefault(name) is { IsInTrash: false } found ? found : null;

    public VolumeWorld With(string name, VolumeState? volume) =>
        new(volume is null ? Volumes.Remove(name) : Volumes.SetItem(name, volume));

    /// <summary>The world with one volume changed; null if it is not there, or the change gives null.</summary>
    public VolumeWorld? Change(string name, Func<VolumeState, VolumeState?> change) =>
        Find(name) is { } volume && change(volume) is { } changed ? With(name, changed) : null;

    /// <summary>The world with one more volume; null if there is none to add, or its name is taken.</summary>
    public VolumeWorld? Add(string name, VolumeState? volume) =>
        volume is null || Find(name) is not null ? null : With(name, volume);
}

/// <summary>A command line, and what it means.</summary>
/// <param name="Line">The words after <c>storage</c>, with spaces between them.</param>
/// <param name="Names">The volumes that it may change.</param>
/// <param name="Effect">The world after its success; null where it must not succeed.</param>
internal sealed record VolumeCommand(string Line, string[] Names, Func<VolumeWorld, VolumeWorld?> Effect)
{
    /// <summary>The model does not know whether the command is allowed. A refusal must change nothing.</summary>
    public bool MayBeRefused { get; init; }

    /// <summary>Running it again does its work again. So it takes effect twice if its kill comes too late.</summary>
    public bool AddsUp { get; init; }

    public string Verb => string.Join(' ', Line.Split(' ').TakeWhile(word => word.All(char.IsAsciiLetterLower)));
}
