using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume set</c>: a volume's serial number, and the tier in which its data should lie.</summary>
internal static class VolumeSetCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "set",
            "Sets a volume's serial number, or says in which tier of its pool its data should lie. The data follows in "
                + "the background.",
            "storage volume set db --tier fast",
            "storage volume set db --tier auto",
            "storage volume set vm1 --serial WD-WCC4N1234567"
        );
        var name = verb.Takes(VolumeOutput.Name());
        var tier = verb.Takes(Tier("Where its data should lie; with 'auto', its namespace or its use decides."));
        var serial = verb.Takes(Serial("'auto' brings back the one that derives from its UUID."));
        return verb.Does(
            async (run, cancellation) =>
            {
                Volume? volume = null;
                var said = new List<string>();
                if (run.Has(serial))
                {
                    var request = new SetVolumeSerialRequest { Volume = run.Get(name), Serial = run.Get(serial) ?? "" };
                    volume = await run.CallAsync(
                        (services, caller) => services.Volumes.SetSerialAsync(request, caller, cancellation),
                        cancellation
                    );
                    said.Add(
                        $"serial {volume.Serial} (for a guest on NBD, repeat 'storage libvirt attach' or 'storage "
                            + "volume attach-line')"
                    );
                }

                if (run.Has(tier))
                {
                    var request = new SetVolumeTierRequest { Volume = run.Get(name), Tier = run.Get(tier) };
                    volume = await run.CallAsync(
                        (services, caller) => services.Wishes.SetOfVolumeAsync(request, caller, cancellation),
                        cancellation
                    );
                    said.Add($"tier {Describe(volume)}");
                }

                run.Print(
                    volume ?? throw new OperatorException("say what to set: --tier or --serial."),
                    $"volume {volume.FullName}: {string.Join(", ", said)}"
                );
            }
        );
    }

    /// <summary>The option <c>--serial</c> of the commands that make or change a volume.</summary>
    public static Option<string> Serial(string more = "For a guest that comes from other storage.") =>
        new("--serial")
        {
            Description = $"The disk's serial number: up to 20 letters, digits, '-', '_', '.' or '+'. {more}",
            HelpName = "TEXT",
        };

    /// <summary>The option <c>--tier</c> of volumes, namespaces and buckets.</summary>
    public static Option<string?> Tier(string description) =>
        new("--tier") { Description = description, HelpName = "auto|fast|slow" };

    /// <summary>The wish that counts for a volume, with its reason.</summary>
    public static string Describe(Volume volume) =>
        volume.TierWishSource switch
        {
            "" => "auto",
            "guarantee" => $"{volume.TierWish} (for its guarantee)",
            "namespace" => $"{volume.TierWish} (as its namespace)",
            _ => volume.TierWish,
        };
}
