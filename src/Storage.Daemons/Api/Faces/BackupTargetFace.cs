using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves the targets of <c>backups.proto</c>.</summary>
internal sealed class BackupTargetFace(ApiCalls calls) : BackupTargetApi.BackupTargetApiBase
{
    public override Task<BackupTarget> AddBackupTarget(AddBackupTargetRequest request, ServerCallContext context) =>
        calls.RunAsync<AddBackupTargetRequest, BackupTarget>(request, context, services =>
            services.BackupTargets.AddAsync
        );

    public override Task<ListBackupTargetsReply> ListBackupTargets(
        ListBackupTargetsRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<ListBackupTargetsRequest, ListBackupTargetsReply>(request, context, services =>
            services.BackupTargets.ListAsync
        );

    public override Task<RemoveBackupTargetReply> RemoveBackupTarget(
        RemoveBackupTargetRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<RemoveBackupTargetRequest, RemoveBackupTargetReply>(request, context, services =>
            services.BackupTargets.RemoveAsync
        );
}
