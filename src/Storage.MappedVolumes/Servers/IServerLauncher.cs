namespace Storage.MappedVolumes.Servers;

/// <summary>Sees to it that a map has a server, which outlives the caller.</summary>
internal interface IServerLauncher
{
    /// <summary>Has a server started, and started again until one ends with exit code 0. Does not wait for it.
    /// </summary>
    /// <exception cref="MapException">Nothing is there that could start it.</exception>
    void Start(MapFolder map);

    /// <summary>The end of what the map's last servers have logged, or where to find that.</summary>
    string LastWords(MapFolder map);
}
