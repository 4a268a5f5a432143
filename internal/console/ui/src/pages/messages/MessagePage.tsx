import { LinkIcon, SendIcon } from 'lucide-react';
import { Link } from 'wouter';
import { apiUrl, change } from '../../api/client';
import { ONCE, useApi } from '../../api/hooks';
import { Action, ActionForm } from '../../components/Action';
import { Card, Facts } from '../../components/Card';
import { queueName, TopicLink } from '../../components/Cells';
import { Loaded } from '../../components/Loaded';
import { Page } from '../../components/Page';
import { Banner } from '../../components/Status';
import { PairTable } from '../../components/Table';
import { t } from '../../i18n/translate';
import { format } from '../../lib/format';
import { links, type MessageRef } from '../../lib/links';
import { useParam } from '../../lib/location';
import { Delivery } from './Delivery';
import { MessageBody } from './MessageBody';
import { TraceView } from './TracePage';

export function MessagePage(props: { broker: string; logOffset: number }) {
  const topic = useParam()('topic');
  return (
    <Page title={t('Message')} parent={['/messages', 'Messages']}>
      <MessageView {...props} topic={topic} />
    </Page>
  );
}

export function MessageView(at: MessageRef) {
  const query = useApi('/messages/{broker}/{logOffset}', at, ONCE);
  const actions = (
    <>
      <Link className="button" href={links.message(at)}>
        <LinkIcon />
        {t('Permalink')}
      </Link>
      {query.data && <Resend at={at} topic={query.data.topic} />}
    </>
  );
  return (
    <Loaded query={query}>
      {(m) => (
        <>
          {m.originalTopic && !m.topic.startsWith('%') && (
            <Banner tone="info" title={t('A delayed or transactional message for {0}', m.originalTopic)}>
              {t('Consumers receive a copy when it is due or committed.')}
            </Banner>
          )}
          <div className="columns">
            <Card title="Details" actions={actions}>
              <Facts
                items={[
                  ['Message id', <code>{m.id}</code>],
                  ['Offset id', <code>{m.offsetId}</code>],
                  ['Topic', <TopicLink name={m.topic} />],
                  ['Queue', queueName(m)],
                  ['Offset', format.count(m.offset)],
                  ['Sent', `${format.exactTime(m.born)} · ${m.bornHost}`],
                  ['Stored', format.exactTime(m.stored)],
                  ['Size', format.bytes(m.size)],
                  ['Retries', m.retries],
                ]}
              />
            </Card>
            <MessageBody message={m} download={apiUrl('/messages/{broker}/{logOffset}/body', at)} />
          </div>
          <Delivery at={at} />
          <TraceView id={m.id} />
          <Card title="Properties">
            <PairTable label="Properties" rows={m.properties} />
          </Card>
        </>
      )}
    </Loaded>
  );
}

function Resend({ at, topic }: { at: MessageRef; topic: string }) {
  const resend = async () =>
    t('Sent message {0}.', (await change('post', '/messages/{broker}/{logOffset}/resend', at)).id);
  return (
    <Action label="Resend" needs={['Pub', `Topic:${topic}`]} icon={SendIcon}>
      <ActionForm confirm="Resend" run={resend}>
        <p>{t('This sends a copy with a new id to the same queue. Every subscribed group receives it.')}</p>
      </ActionForm>
    </Action>
  );
}
