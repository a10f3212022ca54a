using System.CommandLine;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Nodes;
using Storage.Cluster;
using Storage.Nodes.Kubernetes;
using Storage.Nodes.Results;

namespace Storage.Cli.Kubernetes;

/// <summary><c>csi setup</c> and <c>csi copy-identity</c>: how the driver's identity gets into its pods.</summary>
internal static class CsiSetupCommands
{
    private const string UsualName = "kubernetes";

    private static readonly Option<string?> s_image = new("--image")
    {
        Description = "The image of Storage, as the nodes pull it.",
        HelpName = "IMAGE",
    };
    private static readonly Option<bool> s_secretOnly = new("--secret-only")
    {
        Description = "Print only the Secret and its namespace, for the Helm chart.",
    };
    private static readonly Option<string?> s_pool = new("--pool")
    {
        Description = $"The pool that the driver may use; default {VolumeName.DefaultPool}.",
        HelpName = "POOL",
    };
    private static readonly Option<string?> s_namespace = new("--namespace")
    {
        Description = "Keep the driver to this namespace of the pool.",
        HelpName = "NAME",
    };
    private static readonly Option<bool> s_snapshots = new("--snapshot-classes")
    {
        Description = "Add classes for snapshots; Kubernetes must have their CRDs.",
    };
    private static readonly Option<bool> s_groups = new("--group-snapshots")
    {
        Description = "Serve group snapshots too. No snapshot works then without the group CRDs of snapshotter 8.6.",
    };
    private static readonly Option<string?> s_kubeNamespace = new("--kube-namespace")
    {
        Description = $"The driver's namespace in Kubernetes; default {DriverInstallation.UsualKubeNamespace}.",
        HelpName = "NAME",
    };
    private static readonly Option<string?> s_kubelet = new("--kubelet-dir")
    {
        Description = $"The kubelet's folder on the nodes; default {DriverInstallation.UsualKubeletFolder}.",
        HelpName = "DIR",
    };
    private static readonly Option<string?> s_name = new("--name")
    {
        Description = $"The identity's name; default {UsualName}. Give each Kubernetes cluster its own.",
        HelpName = "NAME",
    };
    private static readonly Option<string?> s_out = new("--out", "-o")
    {
        Description = "Folder that keeps the identity's key; default clients/NAME in the cluster's folder.",
        HelpName = "DIR",
    };

    public static Verb Setup() =>
        new Verb(
            "setup",
            "Makes the driver's identity, and prints what to apply in Kubernetes. The output holds the identity's "
                + "key. A repeated command prints the same key.",
            "storage csi setup --image registry.example.com/storage:1.6.0 | kubectl apply -f -",
            "storage csi setup --secret-only --pool fast --namespace shop | kubectl apply -f -"
        )
        {
            s_image,
            s_secretOnly,
            s_pool,
            s_namespace,
            s_snapshots,
            s_groups,
            s_kubeNamespace,
            s_kubelet,
            s_name,
            AuthCommands.Valid,
            s_out,
        }.Does(SetUpAsync);

    public static Verb CopyIdentity()
    {
        var verb = new Verb(
            "copy-identity",
            "Copies the identity of a Secret to --data, where it can be renewed. The driver's pods run this first.",
            "storage csi copy-identity /secret --data /var/lib/storage/identity"
        );
        var secret = verb.Argument<string>("SECRET", "The folder at which the Secret is mounted.");
        return verb.Does(
            (run, _) =>
            {
                string folder = run.Data ?? throw new OperatorException("name a writable folder with --data.");
                DriverSecret.Read(run.Get(secret)).CopyTo(Path.GetFullPath(folder));
                return Task.CompletedTask;
            }
        );
    }

    private static async Task SetUpAsync(Invocation run, CancellationToken cancellation)
    {
        DriverInstallation wanted = InstallationOf(run);
        string name = run.Get(s_name) ?? UsualName;
        var identity = new DriverIdentity(
            name,
            Path.GetFullPath(run.Get(s_out) ?? Path.Combine(run.Cluster.Folder, "clients", name)),
            new Capability(CapabilityKind.Volumes, Access.All, wanted.Pool, wanted.Namespace),
            AuthCommands.Lifetime(run)
        );

        // Either call fails if the place for the volumes is not there.
        await run.DoAsync(
            (services, caller) =>
                wanted.Namespace is { } inside
                    ? services.Namespaces.GetAsync(
                        new() { Namespace = $"{wanted.Pool}/{inside}" },
                        caller,
                        cancellation
                    )
                    : services.Namespaces.ListAsync(new() { Pool = wanted.Pool, PageSize = 1 }, caller, cancellation),
            cancellation
        );
        DriverSecret secret = await identity.EnsureAsync(run.Cluster, run.Admin, ServiceCalls.Warn, cancellation);
        var result = new CsiSetup { Manifests = DriverManifests.Write(wanted, secret), Revision = secret.Revision };
        if (secret.Identity is not null)
        {
            (result.Identity, result.Folder) = (name, identity.Folder);
        }

        run.Print(result, result.Manifests);
    }

    private static DriverInstallation InstallationOf(Invocation run)
    {
        bool shapesDriver = run.Has(s_image) || run.Has(s_snapshots) || run.Has(s_groups) || run.Has(s_kubelet);
        if (run.Get(s_secretOnly) ? shapesDriver : !run.Has(s_image))
        {
            throw new OperatorException(
                "give --image with the image's name in your registry. Or give --secret-only, and leave --image, "
                    + "--snapshot-classes, --group-snapshots and --kubelet-dir to the values of the Helm chart."
            );
        }

        var wanted = new DriverInstallation
        {
            Image = run.Get(s_image),
            Pool = run.Get(s_pool) ?? VolumeName.DefaultPool,
            Namespace = run.Get(s_namespace),
            KubeNamespace = run.Get(s_kubeNamespace) ?? DriverInstallation.UsualKubeNamespace,
            KubeletFolder = run.Get(s_kubelet) ?? DriverInstallation.UsualKubeletFolder,
            HasSnapshotClasses = run.Get(s_snapshots),
            HasGroupSnapshots = run.Get(s_groups),
        };
        wanted.Check();
        return wanted;
    }
}
