namespace Storage.MappedVolumes.Servers;

/// <summary>Leaves the servers to a <see cref="MapSupervisor"/>, which may run in another container.</summary>
internal sealed class ExternalLauncher(MapRegistry registry) : IServerLauncher
{
    public void Start(MapFolder map)
    {
        if (!registry.HasSupervisor)
        {
            throw new MapException(
                MapProblem.Unreachable,
                $"no 'storage mapper run' serves {registry.Folder}: start it, in a container that shares this folder "
                    + "and /dev"
            );
        }

        map.AskSupervisor();
    }

    public string LastWords(MapFolder map) => "see the output of 'storage mapper run'";
}
