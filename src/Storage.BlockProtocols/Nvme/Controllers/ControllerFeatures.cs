namespace Storage.Nvme;

/// <summary>Get Features and Set Features. No feature can be saved, so a reset restores the defaults.</summary>
internal sealed class ControllerFeatures(NvmeController controller)
{
    private const uint Save = 1u << 31;
    private const uint AllIoQueues = (NvmeLimits.IoQueues - 1) * 0x1_0001;

    // What the host has set of the features that change nothing here, and of the notification mask.
    private readonly Dictionary<NvmeFeature, uint> _values = [];

    private enum Selection
    {
        Current,
        Default,
        Saved,
        Capabilities,
    }

    /// <summary>Bit N is set if reservation notifications of type N are not wanted.</summary>
    public uint NotificationMask => _values.GetValueOrDefault(NvmeFeature.ReservationNotificationMask);

    private SubsystemController? Subsystem => controller as SubsystemController;

    /// <summary>Whether this controller has a feature.</summary>
    public bool Supports(NvmeFeature feature) =>
        feature is NvmeFeature.AsyncEvents or NvmeFeature.KeepAliveTimer
        || (Subsystem is not null && Enum.IsDefined(feature));

    public void Reset() => _values.Clear();

    public void Get(NvmeRequest request)
    {
        var feature = (NvmeFeature)request.Command.Dword10;
        var selection = (Selection)((request.Command.Dword10 >> 8) & 7);
        if (Check(feature, request.Command) is var status and not NvmeStatus.Success)
        {
            request.Complete(status);
        }
        else if (selection > Selection.Capabilities)
        {
            request.Complete(NvmeStatus.InvalidField);
        }
        else if (selection == Selection.Capabilities)
        {
            bool isFixed = feature is NvmeFeature.HostIdentifier or NvmeFeature.VolatileWriteCache;
            request.Complete(NvmeStatus.Success, (isFixed ? 0u : 4u) | (IsOfNamespace(feature) ? 2u : 0u));
        }
        else if (feature == NvmeFeature.HostIdentifier)
        {
            GetHostIdentifier(request);
        }
        else
        {
            request.Complete(NvmeStatus.Success, selection == Selection.Current ? Current(feature) : Default(feature));
        }
    }

    public void Set(NvmeRequest request)
    {
        var feature = (NvmeFeature)request.Command.Dword10;
        NvmeStatus status = Check(feature, request.Command);
        if (status == NvmeStatus.Success)
        {
            bool saves = (request.Command.Dword10 & Save) != 0;
            status = saves ? NvmeStatus.FeatureNotSaveable : Change(feature, request.Command.Dword11);
        }

        bool grantsQueues = status == NvmeStatus.Success && feature == NvmeFeature.NumberOfQueues;
        request.Complete(status, grantsQueues ? AllIoQueues : 0);
        controller.Events.Report();
    }

    private static bool IsOfNamespace(NvmeFeature feature) =>
        feature is NvmeFeature.ReservationNotificationMask or NvmeFeature.ReservationPersistence;

    private static uint Default(NvmeFeature feature) =>
        feature switch
        {
            NvmeFeature.NumberOfQueues => AllIoQueues,
            NvmeFeature.Arbitration => 7, // no limit to a burst
            NvmeFeature.ReservationPersistence => 1, // reservations are always durable
            _ => 0,
        };

    private NvmeStatus Check(NvmeFeature feature, in NvmeCommand command) =>
        !Supports(feature) ? NvmeStatus.InvalidField
        : IsOfNamespace(feature) && command.Namespace is not (NamespaceIo.Id or NamespaceIo.AllNamespaces)
            ? NvmeStatus.InvalidNamespace
        : NvmeStatus.Success;

    private uint Current(NvmeFeature feature) =>
        feature switch
        {
            NvmeFeature.AsyncEvents => controller.Events.Configuration,
            NvmeFeature.KeepAliveTimer => controller.KeepAliveMilliseconds,
            _ => _values.GetValueOrDefault(feature, Default(feature)),
        };

    private void GetHostIdentifier(NvmeRequest request)
    {
        byte[] id = controller.Connect.HostId.ToByteArray(bigEndian: true);
        if ((request.Command.Dword11 & 1) == 0 || request.Command.DataLength < id.Length)
        {
            request.Complete(NvmeStatus.InvalidField); // fabrics have only the extended identifier
            return;
        }

        request.Answer(id);
        request.Complete(NvmeStatus.Success);
    }

    private NvmeStatus Change(NvmeFeature feature, uint value)
    {
        switch (feature)
        {
            case NvmeFeature.AsyncEvents:
                controller.Events.Configuration = value;
                return NvmeStatus.Success;
            case NvmeFeature.KeepAliveTimer:
                controller.SetKeepAlive(value);
                return NvmeStatus.Success;
            case NvmeFeature.NumberOfQueues:
                return (ushort)value == ushort.MaxValue || value >> 16 == ushort.MaxValue ? NvmeStatus.InvalidField
                    : Subsystem!.HasIoQueues ? NvmeStatus.CommandSequenceError
                    : NvmeStatus.Success;
            case NvmeFeature.HostIdentifier:
                return NvmeStatus.CommandSequenceError; // Connect has set it
            case NvmeFeature.VolatileWriteCache:
                return (value & 1) == 0 ? NvmeStatus.Success : NvmeStatus.FeatureNotChangeable;
            case NvmeFeature.ReservationPersistence:
                return (value & 1) == 1 ? NvmeStatus.Success : NvmeStatus.FeatureNotChangeable;
            case NvmeFeature.PowerManagement when (value & 0x1F) != 0:
                return NvmeStatus.InvalidField; // there is one power state
            default:
                _values[feature] = value;
                return NvmeStatus.Success;
        }
    }
}
