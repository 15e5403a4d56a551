#!/usr/bin/env perl
# A reelhost executor in core Perl, written from docs/reference/executor-protocol.md.
# Copy it and replace %TASKS. Test it with: reelhost conformance -- perl executor.pl
## no critic (ProhibitSubroutinePrototypes) - perlcritic takes signatures for prototypes
use v5.36;
use IO::Select;
use IO::Socket::UNIX;
use JSON::PP;
use POSIX       qw(_exit setpgid);
use Time::HiRes qw(sleep time);

# A task gets its args and returns its result, or dies with a string or {type, message}.
# Each job runs in a process of its own, so a task may block.
my %TASKS = (
    'conformance.echo.v1'  => sub ($args) { $args },
    'conformance.fail.v1'  => sub ($args) { die { type => $args->{type}, message => $args->{message} } },
    'conformance.sleep.v1' => sub ($args) { sleep $args->{ms} / 1000; return { slept => $args->{ms} } },
    'conformance.wait.v1'  => sub ($args) { sleep 60 while 1 },
    'conformance.odd.v1'   => sub ($args) { 0 + 'NaN' },
    'conformance.child.v1' => sub ($args) {
        my $stopped;
        local $SIG{TERM} = sub (@) { $stopped = 1 };    # the program gets SIGTERM too: wait for it
        system { $args->{argv}[0] } $args->{argv}->@*;
        die "the program ended with status $?\n" if $? || $stopped;
        return {};
    },
);
my $SLOTS = 4;

my $JSON     = JSON::PP->new->utf8->allow_nonref;
my $PATH     = $ENV{TAY_SOCKET_PATH} // die "TAY_SOCKET_PATH is not set\n";
my $INSTANCE = join '', map { sprintf '%08x', rand 2**32 } 1 .. 4;
my ( $socket, $inbox, $connected_at, $greeted, $extended, $requests, $stop_at, $stopping );
my ( $connect_at, $pause ) = ( 0, 0.05 );
my %jobs;       # by execution_id: {order, report once it has finished, request while that has no reply}
my %workers;    # by pid: {job, pipe, text, kill_at}
pipe my $lifeline, my $lifeline_holder or die "pipe: $!\n";

sub post ( $type, %fields ) {
    return if !$socket;
    my $id     = 'r' . ++$requests;
    my $result = delete $fields{result};    # JSON text already: JSON::PP needs about a second for each megabyte
    my $text   = $JSON->encode( { version => 1, type => $type, request_id => $id, %fields } );
    substr $text, -1, 0, qq(,"result":$result) if defined $result;
    print {$socket} pack 'N/a*', $text;
    return $id;    # if the write failed, the next read notices it
}

sub ids ($job) { return $job->{order}->%{qw(reservation_id execution_id)} }

sub failure ( $type, $message ) {    # cut so that it fits 8,192 bytes even if every character is escaped
    return { type => 'failed', error => { type => substr( $type, 0, 32 ), message => substr( $message, 0, 1200 ) } };
}

sub send_report ($job) {
    return if !$greeted;
    my $limit = $extended ? 4_259_840 : 65_536;
    $job->{report} = failure( 'result_too_large', "the result is over $limit bytes" )
        if length( $job->{report}{result} // '' ) > $limit;
    $job->{request} = post( $job->{report}{type}, $job->{report}->%*, ids($job) );
    return;
}

sub stop_work ( $job, $report = undef ) {    # $report is sent when the work has really ended
    my $worker = $workers{ $job->{pid} // 0 } or return;
    $job->{if_stopped} //= $report;
    kill TERM => -$job->{pid} if !$worker->{kill_at};
    $worker->{kill_at} //= time + ( $stopping ? 2 : 5 );    # the supervisor waits only 5 s
    return;
}

sub forget ($job) {
    delete $jobs{ $job->{order}{execution_id} };
    $job->{forgotten} = 1;
    return stop_work($job);
}

# In the job's process: runs the task and returns its report and, if it succeeded, the result as JSON.
sub run_task ($order) {
    local $ENV{REELHOST_OWNER} = "$INSTANCE:";
    my $result;
    if ( !eval { $result = $TASKS{ $order->{task} }->( $order->{args} ); 1 } ) {
        my $error = ref $@ eq 'HASH' ? $@ : { message => "$@" };
        return failure( $error->{type} || 'Error', $error->{message} // '' );
    }
    my $text = eval { $JSON->max_depth(31)->encode($result) };    # JSON::PP writes NaN and Inf, but does not read them
    return ( { type => 'succeeded' }, $text ) if defined $text && ( $text !~ /NaN|Inf/ || eval { $JSON->decode($text); 1 } );
    return failure( 'result_invalid', "$@" );
}

sub start_work ($job) {
    pipe my $reader, my $writer or die "pipe: $!\n";
    my $pid = fork // die "fork: $!\n";
    if ( !$pid ) {
        local @SIG{qw(TERM PIPE)} = qw(DEFAULT DEFAULT);
        setpgid( 0, 0 );
        srand;    # or every job draws the same numbers
        open STDIN, '<', '/dev/null' or _exit(1);
        close $_ for grep {defined} $socket, $lifeline_holder;
        if ( !( fork // _exit(1) ) ) {    # a guard, which ends the group if the executor is killed
            local $SIG{TERM} = 'IGNORE';
            close $writer;
            sysread $lifeline, my $byte, 1;
            kill KILL => 0;
        }
        my ( $report, $result ) = run_task( $job->{order} );
        print {$writer} $JSON->encode($report), "\n", $result // '', "\n";
        $_->flush for *STDOUT{IO}, $writer;
        _exit(0);
    }
    setpgid( $pid, $pid );
    $job->{pid} = $pid;
    $workers{$pid} = { job => $job, pipe => $reader, text => '' };
    return post( 'started', ids($job) );
}

sub read_worker ($pid) {
    my $worker = $workers{$pid};
    return if sysread $worker->{pipe}, $worker->{text}, 1 << 20, length $worker->{text};
    kill KILL => -$pid;
    waitpid $pid, 0;
    my $job = delete( $workers{$pid} )->{job};
    delete $job->{pid};
    return if $job->{forgotten};
    my ( $head, $result, $complete ) = split /\n/, $worker->{text}, -1;
    my $report = defined $complete ? $JSON->decode($head) : failure( 'Crashed', "the job ended with status $?" );
    $job->{report} = $report->{type} eq 'succeeded' ? { %$report, result => $result } : $job->{if_stopped} // $report;
    return send_report($job);
}

sub on_execute ($order) {
    if ( my $known = $jobs{ $order->{execution_id} } ) { return $known->{report} || post( 'started', ids($known) ) }
    my $running = grep { !$_->{report} } values %jobs;
    my $job     = $jobs{ $order->{execution_id} } = { order => $order };
    if    ( !$TASKS{ $order->{task} } )       { $job->{report} = failure( 'TaskNotRegistered', $order->{task} ) }
    elsif ( $running >= $SLOTS || $stopping ) { $job->{report} = failure( 'ServerError', 'executor capacity exceeded' ) }
    return $job->{report} ? send_report($job) : start_work($job);
}

sub on_hello_ok ($reply) {
    $greeted  = 1;
    $extended = grep { $_ eq 'reelhost.1' } ( $reply->{extensions} // [] )->@*;
    post( 'register_tasks', tasks => [ sort keys %TASKS ] ) if !$stopping;
    my %wanted = map { $_->{execution_id} => $extended && $_->{wanted} } ( $reply->{resume} // [] )->@*;
    for my $id ( sort keys %jobs ) {
        if    ( !$wanted{$id} )      { forget( $jobs{$id} ) }
        elsif ( $jobs{$id}{report} ) { send_report( $jobs{$id} ) }
    }
    return;
}

sub on_reply ($reply) {
    my ( $id, $code ) = ( $reply->{request_id}, $reply->{error}{code} // '' );
    if ($code) { warn "the broker says: $code: ", $reply->{error}{message} // '', "\n" }
    else       { $pause = 0.05 }
    for my $job ( grep { $_->{request} } values %jobs ) {
        if ( !defined $id ) {    # the broker hangs up, perhaps because of this report
            $job->{report} = failure( 'result_invalid', 'the broker cannot read the report' ) if $job->{suspect}++;
        }
        elsif ( $job->{request} eq $id ) {
            $job->{report} = failure( 'Error', 'the broker refused the error' ) if $code eq 'invalid_failure';
            if ( $code eq 'too_many_requests' || $code eq 'invalid_failure' ) { sleep 0.02; send_report($job) }
            else                                                              { forget($job) }
        }
    }
    return;
}

my %HANDLERS = (
    hello_ok         => \&on_hello_ok,
    execute          => \&on_execute,
    accepted         => \&on_reply,
    error            => \&on_reply,
    ping             => sub ($ping) { post( 'pong', ping_id => $ping->{ping_id} ) },
    cancel_execution => sub ($order) { stop_work( $jobs{ $order->{execution_id} } // {}, failure( 'Cancelled', 'cancelled' ) ) },
);

sub pid_namespace () {
    open my $file, '<', '/proc/sys/kernel/random/boot_id' or return;
    chomp( my $boot = <$file> );
    close $file;
    return ( pid_namespace => "$boot/" . readlink '/proc/self/ns/pid' );
}

sub connect_to_broker () {
    ( $inbox, $connected_at ) = ( '', time );
    $socket = IO::Socket::UNIX->new( Peer => $PATH ) or return disconnect();
    my @resume = map { +{ ids($_), job_id => $_->{order}{job_id}, state => $_->{report} ? 'finished' : 'running' } }
        @jobs{ sort keys %jobs };
    return post(
        'hello', mode => 'worker', runtime_id => $ENV{REELHOST_EXECUTOR_NAME} // "perl-$$", max_concurrency => $SLOTS,
        extensions => ['reelhost.1'], instance_id => $INSTANCE, pid => 0 + $$, pid_namespace(), resume => \@resume,
    );
}

sub disconnect () {
    ( $socket, $greeted ) = ();
    for my $job ( values %jobs ) { $extended ? delete $job->{request} : forget($job) }
    $pause      = 0.05 if time - $connected_at >= 2;
    $connect_at = time + $pause;
    $pause      = $pause < 1 ? $pause * 2 : 2;
    return;
}

sub read_broker () {
    sysread $socket, $inbox, 1 << 20, length $inbox or return disconnect();
    while ( length $inbox >= 4 ) {
        my $size = unpack 'N', $inbox;
        return disconnect() if $size > 8_388_608;
        last                if length $inbox < 4 + $size;
        my $frame   = substr $inbox, 0, 4 + $size, '';
        my $message = eval { $JSON->decode( substr $frame, 4 ) };
        return disconnect() if ref $message ne 'HASH';
        ( $HANDLERS{ $message->{type} // '' } // next )->($message);
    }
    return;
}

sub ask_to_stop () { return $stop_at //= time + ( $ENV{REELHOST_STOP_GRACE_MS} // 5000 ) / 1000 }
my $main = $$;
local $SIG{TERM} = sub (@) { $$ == $main ? ask_to_stop() : _exit(1) };    # a new job has this handler for a moment
local $SIG{PIPE} = 'IGNORE';
my $supervisor = -p STDIN || -S STDIN ? \*STDIN : undef;

while ( !$stopping || %workers || ( %jobs && time < $stop_at + 4 ) ) {
    connect_to_broker() if !$socket && time >= $connect_at;
    my @handles = grep {defined} $socket, $supervisor, map { $_->{pipe} } values %workers;
    my %ready   = map { $_ => 1 } IO::Select->new(@handles)->can_read(0.05);
    sleep 0.05 if !@handles;
    read_broker() if $socket && $ready{$socket};
    read_worker($_) for grep { $ready{ $workers{$_}{pipe} } } keys %workers;
    if ( $supervisor && $ready{$supervisor} && !sysread $supervisor, my $ignored, 4096 ) { undef $supervisor; ask_to_stop() }

    post( 'unregister_tasks', tasks => [ sort keys %TASKS ] ) if $stop_at && !$stopping++ && $greeted;
    if ( $stop_at && time >= $stop_at ) {
        $extended ? stop_work( $_, { type => 'interrupted' } ) : forget($_) for grep { !$_->{report} } values %jobs;
    }
    kill KILL => -$_ for grep { time >= ( $workers{$_}{kill_at} // 'Inf' ) } keys %workers;
}
