using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves the backups of <c>backups.proto</c>.</summary>
internal sealed class BackupFace(ApiCalls calls) : BackupApi.BackupApiBase
{
    public override Task<Job> CreateBackup(CreateBackupRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateBackupRequest, Job>(request, context, services =>
            services.Jobs.Starter(services.BackupJob)
        );

    public override Task<Job> RestoreBackup(RestoreBackupRequest request, ServerCallContext context) =>
        calls.RunAsync<RestoreBackupRequest, Job>(request, context, services =>
            services.Jobs.Starter(services.RestoreJobFor(request))
        );

    public override Task<Job> ImportVolume(ImportVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<ImportVolumeRequest, Job>(request, context, services =>
            services.Jobs.Starter(services.ImportJob)
        );

    public override Task<ListBackupsReply> ListBackups(ListBackupsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListBackupsRequest, ListBackupsReply>(request, context, services => services.Backups.ListAsync);

    public override Task<VerifyBackupsReply> VerifyBackups(VerifyBackupsRequest request, ServerCallContext context) =>
        calls.RunAsync<VerifyBackupsRequest, VerifyBackupsReply>(request, context, services =>
            services.Backups.VerifyAsync
        );

    public override Task<RemoveBackupsReply> RemoveBackups(RemoveBackupsRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveBackupsRequest, RemoveBackupsReply>(request, context, services =>
            services.Backups.RemoveAsync
        );

    public override Task<RemoveBackupsReply> PruneBackups(PruneBackupsRequest request, ServerCallContext context) =>
        calls.RunAsync<PruneBackupsRequest, RemoveBackupsReply>(request, context, services =>
            services.Backups.PruneAsync
        );
}
