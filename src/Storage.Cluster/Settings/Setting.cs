using Storage.Coding;

namespace Storage.Cluster;

/// <summary>A setting as operators see it: an entry of the cluster map, or a variable of a daemon's environment.
/// </summary>
/// <param name="name">As in <c>osd_max_backfills</c>.</param>
/// <param name="meaning">One line, which may link to the manual as a <see cref="ManualText"/> does.</param>
/// <param name="reason">Why the default is what it is, in a sentence.</param>
public abstract class Setting(string name, string meaning, string reason) : Declaration(name, meaning)
{
    /// <summary>Why the default is what it is, in a sentence.</summary>
    public string Reason => reason;

    /// <summary>What is in effect where nothing is set, as an operator would write it.</summary>
    public abstract string Default { get; }

    /// <summary>Of a number; empty for words.</summary>
    public abstract string Unit { get; }

    /// <summary>What it may be, in words.</summary>
    public abstract string Range { get; }

    /// <summary>Whether it stands in the map and takes effect at once; else daemons read it at their start.</summary>
    public bool IsLive => char.IsLower(Name[0]);

    /// <summary>For whom it is set: <c>mon</c>, <c>osd</c>, <c>s3</c> or <c>all</c>.</summary>
    public string Reader { get; } =
        !char.IsLower(name[0]) ? "all"
        : name.Split('_')[0] is ("osd" or "s3") and var reader ? reader
        : "mon";

    /// <summary>Checks a value before it gets into the map.</summary>
    /// <returns>What is wrong with it, or null.</returns>
    public abstract string? Judge(string value);

    /// <summary>The form in which the map holds a value that <see cref="Judge"/> has accepted: <c>10m</c> becomes
    /// <c>600</c>.</summary>
    public virtual string ToStored(string value) => value;
}

/// <summary>A setting of the cluster map, with the type in which daemons read it.</summary>
/// <typeparam name="T">The type of its values.</typeparam>
public sealed class Setting<T> : Setting
{
    private readonly SettingValues<T> _values;
    private readonly string _readersKey;
    private readonly string _globalKey;

    internal Setting(string name, SettingValues<T> values, string usual, string meaning, string reason)
        : base(name, meaning, reason)
    {
        (_values, Default, _readersKey, _globalKey) = (values, usual, $"{Reader}/{name}", $"global/{name}");
        Usual = values.Parse(usual).Value;
    }

    /// <summary>What is in effect where nothing is set.</summary>
    public T Usual { get; }

    /// <inheritdoc/>
    public override string Default { get; }

    /// <inheritdoc/>
    public override string Unit => _values.Unit;

    /// <inheritdoc/>
    public override string Range => _values.Range;

    /// <inheritdoc/>
    public override string? Judge(string value)
    {
        string demand = $"{Name} {_values.Demand}";
        try
        {
            return _values.Parse(ToStored(value)).IsValid ? null : $"{demand}, not '{value}'";
        }
        catch (OperatorException e)
        {
            return $"{demand}, not '{value}': {e.Message}";
        }
    }

    /// <inheritdoc/>
    public override string ToStored(string value) => _values.ToStored(value);

    /// <summary>What is in effect by a map; <see cref="Usual"/> without one.</summary>
    public T In(ClusterMap? map) => In(map, Usual);

    /// <summary>What a map sets for the setting's readers or else for everybody.</summary>
    /// <param name="map">The map, or null.</param>
    /// <param name="otherwise">The result if nothing is set, or something outside of the range.</param>
    public T In(ClusterMap? map, T otherwise) =>
        map is null ? otherwise : In(map.Configuration.GetValueOrDefault, otherwise);

    /// <summary>The same for one OSD, for which a value of its own goes first.</summary>
    public T In(ClusterMap map, OsdId osd, T otherwise) =>
        map.Configuration.GetValueOrDefault($"osd.{osd.Value}/{Name}") is { } own
            ? ValueOf(own, otherwise)
            : In(map, otherwise);

    /// <summary>The same by entries that are not in a map yet.</summary>
    /// <param name="configuration">Gives the value of an entry such as <c>mon/mon_osd_full_ratio</c>, or null.</param>
    /// <param name="otherwise">The result if nothing is set, or something outside of the range.</param>
    public T In(Func<string, string?> configuration, T otherwise) =>
        (configuration(_readersKey) ?? configuration(_globalKey)) is { } text ? ValueOf(text, otherwise) : otherwise;

    private T ValueOf(string text, T otherwise) => _values.Parse(text) is (true, var value) ? value : otherwise;
}

/// <summary>A variable of a daemon's environment. The layer that reads it checks it when the daemon starts.</summary>
internal sealed class EnvironmentSetting(
    string name,
    string usual,
    string unit,
    string range,
    string meaning,
    string reason
) : Setting(name, meaning, reason)
{
    public override string Default => usual;

    public override string Unit => unit;

    public override string Range => range;

    public override string Judge(string value) =>
        $"{Name} is a variable of a daemon's environment: set it in /etc/storage/storage.conf, then restart the daemon";
}
