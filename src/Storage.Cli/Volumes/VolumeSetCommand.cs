using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume set</c>: in which tier of its pool a volume's data should lie.</summary>
internal static class VolumeSetCommand
{
    public static Verb Build()
    {
        Argument<string> name = VolumeOutput.Name();
        Option<string?> tier = Tier("Where its data should lie; with 'auto', its namespace or its use decides.");
        tier.Required = true;
        return new Verb(
            "set",
            "Says in which tier of its pool a volume's data should lie. The data follows in the background.",
            "storage volume set db --tier fast",
            "storage volume set db --tier auto"
        )
        {
            name,
            tier,
        }.Does(
            async (run, cancellation) =>
            {
                var request = new SetVolumeTierRequest { Volume = run.Get(name), Tier = run.Get(tier) };
                Volume volume = await run.CallAsync(
                    (services, caller) => services.Wishes.SetOfVolumeAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(volume, $"volume {volume.FullName}: tier {Describe(volume)}");
            }
        );
    }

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
