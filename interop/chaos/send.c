/* send BROKERS TOPIC PARTITIONS PRODUCER FILE SECONDS [KEY=VALUE...]: librdkafka's idempotent producer does what `load send` does (see
 * dev/history/examples/load), and writes the same lines. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include "rdkafka.h"

enum { TICK_MS = 10, BURST = 5, LAST_ANSWERS_MS = 150 * 1000 };

static FILE *file;
static int producer;
static volatile sig_atomic_t ended;

static void end(int signal) {
    (void)signal;
    ended = 1;
}

static int64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void unknown(uint64_t number, int partition, const char *why) {
    fprintf(file, "{\"unknown\":{\"producer\":%d,\"number\":%" PRIu64 ",\"partition\":%d,\"why\":\"%s\"}}\n", producer, number,
            partition, why);
}

static void delivered(rd_kafka_t *kafka, const rd_kafka_message_t *message, void *opaque) {
    uint64_t number = (uint64_t)(uintptr_t)message->_private;
    char offset[32] = "null";
    (void)kafka;
    (void)opaque;
    if (message->err) {
        unknown(number, message->partition, rd_kafka_err2name(message->err));
        return;
    }
    if (message->offset >= 0) {
        snprintf(offset, sizeof offset, "%" PRId64, message->offset);
    }
    fprintf(file,
            "{\"acknowledged\":{\"producer\":%d,\"number\":%" PRIu64 ",\"partition\":%d,\"offset\":%s,\"ms\":%" PRId64 "}}\n",
            producer, number, message->partition, offset, now_ms());
}

static void set(rd_kafka_conf_t *settings, const char *key, const char *value) {
    char why[512];
    if (rd_kafka_conf_set(settings, key, value, why, sizeof why) != RD_KAFKA_CONF_OK) {
        fprintf(stderr, "%s\n", why);
        exit(1);
    }
}

int main(int count, char **arguments) {
    if (count < 7) {
        fprintf(stderr, "usage: send BROKERS TOPIC PARTITIONS PRODUCER FILE SECONDS [KEY=VALUE...]\n");
        return 1;
    }
    int partitions = atoi(arguments[3]);
    int64_t last = now_ms() + atoll(arguments[6]) * 1000;
    producer = atoi(arguments[4]);
    file = fopen(arguments[5], "w");
    if (!file) {
        perror(arguments[5]);
        return 1;
    }
    signal(SIGTERM, end);

    char why[512];
    rd_kafka_conf_t *settings = rd_kafka_conf_new();
    set(settings, "bootstrap.servers", arguments[1]);
    set(settings, "enable.idempotence", "true");
    set(settings, "acks", "all");
    set(settings, "linger.ms", "5");
    set(settings, "log_level", "3");
    for (int nth = 7; nth < count; nth++) {
        char *key = strsep(&arguments[nth], "=");
        set(settings, key, arguments[nth]);
    }
    rd_kafka_conf_set_dr_msg_cb(settings, delivered);
    rd_kafka_t *kafka = rd_kafka_new(RD_KAFKA_PRODUCER, settings, why, sizeof why);
    if (!kafka) {
        fprintf(stderr, "%s\n", why);
        return 1;
    }

    const struct timespec tick = {0, TICK_MS * 1000000};
    for (uint64_t number = 0; !ended && now_ms() < last;) {
        for (int nth = 0; nth < BURST; nth++, number++) {
            char value[160];
            int partition = (int)(number % (uint64_t)partitions);
            int length = snprintf(value, sizeof value, "%d %" PRIu64 " %100s", producer, number, "");
            rd_kafka_resp_err_t error = rd_kafka_producev(
                kafka, RD_KAFKA_V_TOPIC(arguments[2]), RD_KAFKA_V_PARTITION(partition), RD_KAFKA_V_VALUE(value, (size_t)length),
                RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_OPAQUE((void *)(uintptr_t)number), RD_KAFKA_V_END);
            if (error) {
                unknown(number, partition, rd_kafka_err2name(error));
            }
        }
        rd_kafka_poll(kafka, 0);
        nanosleep(&tick, NULL);
        if (rd_kafka_fatal_error(kafka, why, sizeof why)) {
            fprintf(stderr, "fatal: %s\n", why);
            return 1;
        }
    }
    if (rd_kafka_flush(kafka, LAST_ANSWERS_MS)) {
        fprintf(stderr, "%d records had no answer\n", rd_kafka_outq_len(kafka));
        return 1;
    }
    return fclose(file) == 0 ? 0 : 1;
}
