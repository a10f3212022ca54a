// Loads a vhost-user-blk socket through one queue of libblkio, and prints the figures as JSON. bench/run compiles it.
#define _GNU_SOURCE
#include <err.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <blkio.h>

static const char usage[] =
    "usage: ring-load SOCKET read|write|randread|randwrite|randrw BLOCK DEPTH SECONDS [OFFSET LENGTH]\n"
    "BLOCK, OFFSET and LENGTH are bytes; the default range is the whole disk. Writes destroy its data.\n"
    "Each pass over the range takes every block once. With 0 seconds, the load is one pass.\n"
    "With randrw, 70 % of the requests read.\n";

enum { LARGEST_DEPTH = 256, LARGEST_BLOCK = 16 << 20, PATIENCE_SECONDS = 60, MIXED_WRITE_PERCENT = 30 };

struct load {
    const char *socket;
    bool is_random;
    int write_percent;
    uint64_t block, depth, seconds, offset, length;
};

struct request {
    struct iovec *segments;
    int segment_count;
    double began;
};

struct latencies {
    float *seconds;
    size_t count, room;
};

static int check(int result, const char *what)
{
    if (result < 0)
        errx(1, "%s: %s", what, blkio_get_error_msg());
    return result;
}

static void *resize(void *array, size_t count, size_t size)
{
    array = reallocarray(array, count, size);
    if (!array)
        err(1, "allocating");
    return array;
}

static double now(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static uint64_t number(const char *name, const char *text, uint64_t least, uint64_t most)
{
    char *end;
    uint64_t value = strtoull(text, &end, 10);
    if (end == text || *end || value < least || value > most)
        errx(2, "%s takes %" PRIu64 " to %" PRIu64 ", not '%s'", name, least, most, text);
    return value;
}

static struct load parse(int count, char **words)
{
    if (count != 6 && count != 8) {
        fputs(usage, stderr);
        exit(2);
    }
    struct load load = {.socket = words[1], .is_random = strncmp(words[2], "rand", 4) == 0};
    const char *verb = words[2] + (load.is_random ? 4 : 0);
    if (strcmp(verb, "write") == 0)
        load.write_percent = 100;
    else if (strcmp(words[2], "randrw") == 0)
        load.write_percent = MIXED_WRITE_PERCENT;
    else if (strcmp(verb, "read") != 0)
        errx(2, "'%s' is none of read, write, randread, randwrite and randrw", words[2]);
    load.block = number("BLOCK", words[3], 512, LARGEST_BLOCK);
    load.depth = number("DEPTH", words[4], 1, LARGEST_DEPTH);
    load.seconds = number("SECONDS", words[5], 0, 3600);
    if (count == 8) {
        load.offset = number("OFFSET", words[6], 0, INT64_MAX);
        load.length = number("LENGTH", words[7], load.block, INT64_MAX);
    }
    if (load.block % 512 || load.offset % 512)
        errx(2, "BLOCK and OFFSET must be multiples of 512");
    return load;
}

// Also gives a load without a range the whole disk.
static struct blkio *open_disk(struct load *load)
{
    struct blkio *disk;
    uint64_t capacity;
    check(blkio_create("virtio-blk-vhost-user", &disk), "driver");
    check(blkio_set_str(disk, "path", load->socket), "path");
    check(blkio_set_bool(disk, "read-only", load->write_percent == 0), "read-only");
    check(blkio_connect(disk), load->socket);
    check(blkio_get_uint64(disk, "capacity", &capacity), "capacity");
    if (!load->length)
        load->length = capacity;
    if (load->length < load->block || load->offset + load->length > capacity)
        errx(2, "the disk has only %" PRIu64 " bytes", capacity);
    check(blkio_start(disk), "starting");
    return disk;
}

// Gives each request a shared buffer of noise, in segments that the disk accepts.
static void prepare(struct blkio *disk, const struct load *load, struct request *requests)
{
    uint64_t alignment;
    int longest;
    check(blkio_get_uint64(disk, "mem-region-alignment", &alignment), "mem-region-alignment");
    check(blkio_get_int(disk, "max-segment-len", &longest), "max-segment-len");
    size_t bytes = (load->depth * load->block + alignment - 1) / alignment * alignment;
    struct blkio_mem_region memory;
    check(blkio_alloc_mem_region(disk, &memory, bytes), "allocating buffers");
    check(blkio_map_mem_region(disk, &memory), "sharing buffers");
    for (size_t i = 0; i < bytes / sizeof(uint32_t); i++)
        ((uint32_t *)memory.addr)[i] = mrand48();

    size_t step = longest > 0 ? (size_t)longest : load->block;
    for (size_t i = 0; i < load->depth; i++) {
        char *buffer = (char *)memory.addr + i * load->block;
        int count = (load->block + step - 1) / step;
        struct iovec *segments = resize(NULL, count, sizeof *segments);
        for (int j = 0; j < count; j++)
            segments[j] = (struct iovec){buffer + j * step, j < count - 1 ? step : load->block - j * step};
        requests[i] = (struct request){.segments = segments, .segment_count = count};
    }
}

// A permutation of the numbers below `count`, chosen by `key`. Each step is reversible within the next power of two.
static uint64_t shuffle(uint64_t index, uint64_t count, uint64_t key)
{
    int bits = 64 - __builtin_clzll(count);
    do {
        for (int round = 0; round < 3; round++) {
            index = ((index + key) * 0x9E3779B97F4A7C15) & ((UINT64_C(1) << bits) - 1);
            index ^= index >> (bits / 2 + 1);
        }
    } while (index >= count);
    return index;
}

static void submit(struct blkioq *queue, const struct load *load, struct request *request, uint64_t index, uint64_t key)
{
    uint64_t blocks = load->length / load->block;
    uint64_t block = load->is_random ? shuffle(index % blocks, blocks, key + index / blocks) : index % blocks;
    uint64_t offset = load->offset + block * load->block;
    request->began = now();
    if (lrand48() % 100 < load->write_percent) {
        ++*(uint64_t *)request->segments[0].iov_base; // no two writes are alike
        blkioq_writev(queue, offset, request->segments, request->segment_count, request, 0);
    } else {
        blkioq_readv(queue, offset, request->segments, request->segment_count, request, 0);
    }
}

static void record(struct latencies *all, double seconds)
{
    if (all->count == all->room) {
        all->room = 2 * all->room + 4096;
        all->seconds = resize(all->seconds, all->room, sizeof *all->seconds);
    }
    all->seconds[all->count++] = seconds;
}

static struct latencies run(struct blkioq *queue, const struct load *load, struct request *requests)
{
    struct latencies done = {0};
    uint64_t sent = 0, key = lrand48(), most = load->seconds ? UINT64_MAX : load->length / load->block;
    double end = now() + load->seconds;
    for (; sent < load->depth && sent < most; sent++)
        submit(queue, load, &requests[sent], sent, key);
    while (done.count < sent) {
        struct blkio_completion answers[LARGEST_DEPTH];
        struct timespec patience = {.tv_sec = PATIENCE_SECONDS};
        int count = check(blkioq_do_io(queue, answers, 1, load->depth, &patience), "waiting for an answer");
        double time = now();
        for (int i = 0; i < count; i++) {
            struct request *request = answers[i].user_data;
            if (answers[i].ret)
                errx(1, "a request failed: %s", strerror(-answers[i].ret));
            record(&done, time - request->began);
            if (load->seconds ? time < end : sent < most)
                submit(queue, load, request, sent++, key);
        }
    }
    return done;
}

static int ascending(const void *left, const void *right)
{
    float a = *(const float *)left, b = *(const float *)right;
    return (a > b) - (a < b);
}

int main(int count, char **words)
{
    struct load load = parse(count, words);
    struct blkio *disk = open_disk(&load);
    struct request requests[LARGEST_DEPTH];
    srand48(now() * 1e6);
    prepare(disk, &load, requests);

    double began = now();
    struct latencies done = run(blkio_get_queue(disk, 0), &load, requests);
    double rate = done.count / (now() - began);
    blkio_destroy(&disk);

    qsort(done.seconds, done.count, sizeof *done.seconds, ascending);
    printf("{\"operations\": %zu, \"rate\": %.1f, \"mb_s\": %.3f, \"p99_ms\": %.4f}\n",
           done.count, rate, rate * load.block / 1e6, done.seconds[done.count * 99 / 100] * 1e3);
    return 0;
}
